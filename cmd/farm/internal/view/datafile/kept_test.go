package datafile

import (
	"bytes"
	"slices"
	"testing"
)

func TestKeptRecords(t *testing.T) {
	var k keptRecords
	var got, want [][]byte
	for i, size := range []int{1, 200, keptBlockBytes - 100, 3, 2 * keptBlockBytes, 1} {
		want = append(want, bytes.Repeat([]byte{byte(i)}, size))
		k.add(want[i])
	}
	for record := range k.all {
		got = append(got, record)
	}
	if k.tooMany || !slices.EqualFunc(got, want, bytes.Equal) {
		t.Error("the records differ")
	}
	k.add(make([]byte, maxKeptBytes))
	k.add(want[0])
	if !k.tooMany || k.blocks != nil {
		t.Error("records beyond the limit are kept")
	}
}
