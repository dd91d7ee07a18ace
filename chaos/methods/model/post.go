//go:build first

package model

import "farm"

// Post sends and receives messages.
type Post struct{ Got []int }

// Send sends lists of the given lengths. It fails at a negative length.
func (p *Post) Send(namespace, function string, lengths ...int) {
	for _, n := range lengths {
		farm.Send(namespace, function, make([]float64, n))
	}
}

// Submit is like Send, with a subtask.
func (p *Post) Submit(namespace string) {
	farm.Submit(farm.Task{Namespace: namespace, Call: "Post.Take", Inputs: []string{"[1,2]"}})
}

// Take notes the length of a list.
func (p *Post) Take(list []float64) { p.Got = append(p.Got, len(list)) }

// Save tries to save a checkpoint.
func (p *Post) Save() error { return farm.SaveCheckpoint(1) }
