// Package subprocess has the worker's side of the child processes that run cells, programs and
// commands: their output, their memory and processor time, the causes of their death, and the link
// that carries their frames.
//
// It starts no process, and does not trust the bytes of one.
package subprocess
