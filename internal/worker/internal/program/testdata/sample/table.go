package main

import (
	"bytes"
	"os"
)

// Table needs 24 bytes of memory for each stored byte.
type Table struct{ Rows [][][]int }

// Add adds a row of 24 MB, and returns the ID of the process.
func (t *Table) Add() int {
	t.Rows = append(t.Rows, make([][]int, 1_000_000))
	return os.Getpid()
}

// Use uses so many MiB, and returns the ID of the process.
func (t *Table) Use(mib int) int {
	ballast = bytes.Repeat([]byte{1}, mib<<20)
	ballast = nil
	return os.Getpid()
}

var ballast []byte

// Chain needs far more memory for its first encoding than for itself.
type Chain struct{ Next *Chain }

// Grow adds n links, and returns the ID of the process.
func (c *Chain) Grow(n int) int {
	for range n {
		c.Next = &Chain{c.Next}
	}
	return os.Getpid()
}

// Backlog needs far more memory than its field explains.
type Backlog struct{ Left []byte }

var model []byte

// Take shortens the backlog a little, and returns the ID of the process.
func (b *Backlog) Take() int {
	if model == nil {
		model = make([]byte, 100<<20)
	}
	if b.Left == nil {
		b.Left = make([]byte, 200<<10)
	}
	b.Left = make([]byte, len(b.Left)-10<<10)
	return os.Getpid()
}
