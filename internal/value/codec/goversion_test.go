package codec

import (
	"maps"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestPrivateLayoutsAreComplete(t *testing.T) {
	var lines []string
	for _, set := range []map[reflect.Type]bool{fieldwiseTypes, extendedTypes} {
		for rt := range maps.Keys(set) {
			lines = append(lines, StoredID(rt)+" "+layoutText(rt))
		}
	}
	slices.Sort(lines)
	if got := strings.Join(slices.Compact(lines), "\n"); got != privateLayouts {
		t.Errorf("privateLayouts differs from the types of %s, which are:\n%s", runtime.Version(), got)
	}
	if err := CheckGoVersion(); err != nil {
		t.Error(err)
	}
}

func TestChangedPrivateFieldIsFound(t *testing.T) {
	defer func(old string) { privateLayouts = old }(privateLayouts)
	privateLayouts = strings.Replace(privateLayouts, "bytes.Buffer {buf []uint8; off int;", "bytes.Buffer {buf []uint8; off int32;", 1)
	if err := CheckGoVersion(); err == nil || !strings.Contains(err.Error(), runtime.Version()+", in which the type bytes.Buffer differs") {
		t.Errorf("got %v", err)
	}
}

func BenchmarkCheckGoVersion(b *testing.B) {
	for b.Loop() {
		if err := CheckGoVersion(); err != nil {
			b.Fatal(err)
		}
	}
}
