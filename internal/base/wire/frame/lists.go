package frame

import (
	"slices"

	"farm/internal/base/wire"
)

// trustedBlobs is the number of byte slices for which a reader allocates memory before it has read
// them. A list can have all inputs of a batch or a fold.
const trustedBlobs = 1 << 18

// AppendItems appends byte slices with their names, such as the items of a namespace. Their order
// is arbitrary, because the reader puts them into a map.
func AppendItems(b []byte, items map[string][]byte) []byte {
	return AppendMap(b, items, wire.AppendBytes)
}

// AppendMap appends the keys of a map with their values, in any order.
func AppendMap[V any](b []byte, m map[string]V, value func([]byte, V) []byte) []byte {
	b = wire.AppendUint(b, uint64(len(m)))
	for k, v := range m {
		b = value(wire.AppendString(b, k), v)
	}
	return b
}

// ReadItems reads what AppendItems has written.
func ReadItems(r *wire.Reader) map[string][]byte { return ReadMap(r, r.Bytes) }

// ReadMap reads a number of keys with their values. It returns nil if there are none.
func ReadMap[V any](r *wire.Reader, value func() V) map[string]V {
	n := r.Count()
	if n == 0 {
		return nil
	}
	m := make(map[string]V, n)
	for range n {
		k := r.String()
		m[k] = value()
	}
	return m
}

// AppendStrings appends a list of strings.
func AppendStrings(b []byte, list []string) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, s := range list {
		b = wire.AppendString(b, s)
	}
	return b
}

// ReadStrings reads what AppendStrings has written.
func ReadStrings(r *wire.Reader) []string {
	n := r.Count()
	var list []string
	for range n {
		list = append(list, r.String())
	}
	return list
}

// AppendBlobs appends a list of byte slices.
func AppendBlobs(b []byte, list [][]byte) []byte { return (*Gather)(nil).AppendBlobs(b, list) }

// ReadBlobs reads what AppendBlobs has written.
func ReadBlobs(r *wire.Reader) [][]byte {
	n := r.Count()
	list := slices.Grow([][]byte(nil), min(n, trustedBlobs))
	for range n {
		list = append(list, r.Bytes())
	}
	return list
}
