// Package workers keeps the workers and their health.
package workers
