// Package active keeps the unfinished tasks and jobs, the schedules and the deployments.
package active
