// Package shard has a receiver with several large fields.
package shard

import "time"

// Shard has half of the variables of its namespace.
type Shard struct{ A, B, C, D, E, F []byte }

// Sum adds one byte of each field. It holds their memory for longer than three refusals of another task take.
func (s *Shard) Sum() byte {
	time.Sleep(4 * time.Second)
	return s.A[1] + s.B[1] + s.C[1] + s.D[1] + s.E[1] + s.F[1]
}
