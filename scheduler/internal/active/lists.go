package active

// Emptied returns a reused list without elements. A plain list[:0] would keep finished tasks and
// their log entries in memory.
func Emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}

// TakeFirst removes and returns the first element of a list, which must not be empty.
func TakeFirst[T any](list *[]T) T {
	first := (*list)[0]
	clear((*list)[:1]) // the array stays in use
	*list = (*list)[1:]
	return first
}
