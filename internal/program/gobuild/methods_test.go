package gobuild

import (
	"go/token"
	"slices"
	"testing"
)

// Generated code that named any of the other declarations would break the build of a valid package.
func TestFindMethods(t *testing.T) {
	const text = `package p

type (
	Shard struct{}
	celsius float64
	Alias = struct{}
	Number interface{ ~int }
	Integer Number
	List[T any] struct{}
	_ struct{}
)

func (s *Shard) Load() {}
func (Shard) Convert[T any](x T) {}
func (Shard) Count() {}
func (Shard) helper() {}
func (celsius) String() string { return "" }
func (List[T]) Len() {}
`
	s := &Source{Files: []*File{parseFile(token.NewFileSet(), "p.go", []byte(text))}}
	methods, types := s.findMethods()
	if !slices.Equal(methods, []string{"Shard.Count", "Shard.Load"}) || !slices.Equal(types, []string{"Shard", "celsius"}) {
		t.Errorf("the methods are %q, and the types %q", methods, types)
	}
}
