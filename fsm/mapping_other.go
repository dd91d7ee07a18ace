//go:build !unix

package fsm

// These systems run only machines in memory, which map no file.

func freeAddressSpace() uint64 { return 0 }

func prefetch([]byte) {}
