// Package memory helps a node or a client to use its memory well. A [Budget] shares memory among
// callers, [PartOfLimit] derives its size from the limit of the process, and a [Scratch] lends
// buffers for short-lived copies.
//
// Compiled programs contain the two packages below it, which therefore stay apart: gcpace sets the
// pace of the garbage collector, and headroom refuses allocations that would end a node.
package memory
