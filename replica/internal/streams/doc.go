// Package streams has what the gRPC streams of clients, workers and nodes share: flow control,
// batches and signs of life. It never reads the content of a message.
package streams
