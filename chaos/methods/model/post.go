//go:build first

package model

import "farm"

// Post sends and receives messages. Got has the length of each list that it has received.
type Post struct{ Got []int }

// Send sends one message for each length, with a list of that length as its argument. It panics at
// a negative length, so that a test can make it fail after some messages.
func (p *Post) Send(namespace, function string, lengths ...int) {
	for _, n := range lengths {
		farm.Send(namespace, function, make([]float64, n))
	}
}

// Submit passes a list to Take in a subtask instead of a message.
func (p *Post) Submit(namespace string) {
	farm.Submit(farm.Task{Namespace: namespace, Call: "Post.Take", Inputs: []string{"[1,2]"}})
}

// Take receives a list, and records its length.
func (p *Post) Take(list []float64) { p.Got = append(p.Got, len(list)) }

// Save tries to save a checkpoint, which a farm refuses for a method.
func (p *Post) Save() error { return farm.SaveCheckpoint(1) }
