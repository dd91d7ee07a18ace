package active

import "encoding/binary"

// This file has small helpers for the lists and the keys of all tables.

// Emptied returns a list with the same array and no elements, for reuse. A plain list[:0] would
// keep the old elements in memory, such as finished tasks with their log entries.
func Emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}

// TakeFirst removes and returns the first element of a list, which must not be empty.
func TakeFirst[T any](list *[]T) T {
	first := (*list)[0]
	clear((*list)[:1]) // the array stays in use, and must not keep the element in memory
	*list = (*list)[1:]
	return first
}

// keyNumberBytes is the length of a number in a key. It is big-endian, so that a scan finds the
// numbers in ascending order.
const keyNumberBytes = 8

// trailingNumber returns the number with which a key ends, such as a position or an Order.
func trailingNumber(key string) uint64 {
	return binary.BigEndian.Uint64([]byte(key[len(key)-keyNumberBytes:]))
}
