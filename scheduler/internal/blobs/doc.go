// Package blobs keeps chunks, files and checkpoints.
package blobs
