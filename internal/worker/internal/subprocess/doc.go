// Package subprocess has the worker's side of the child processes that run cells, programs and
// commands: their output, their memory and processor time, the causes of their death, and the link
// that carries their frames.
//
// A frame is one message on the pipes between the worker and a child, and an attempt is one run of
// a task. The package starts no process, and does not trust the bytes of one.
package subprocess
