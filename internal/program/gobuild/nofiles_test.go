package gobuild

import (
	"go/token"
	"testing"
)

func TestOnlyComputes(t *testing.T) {
	for _, c := range []struct {
		code     string
		assembly []string
		want     bool
	}{
		{"", nil, true},
		{`import ("fmt"; m "math/rand/v2")`, nil, true},
		{`import ("fmt"; . "os")`, nil, false},
		{"import `syscall`", nil, false},
		{`import _ "unsafe"`, nil, false},
		{`import "example.com/fmt"`, nil, false},
		{"func f()", []string{"f.s"}, false},
		{"func f() { ? }", nil, false},
	} {
		fset := token.NewFileSet()
		s := &Source{listed: listed{SFiles: c.assembly},
			Files: []*File{parseFile(fset, "a.go", []byte("package p")), parseFile(fset, "b.go", []byte("package p\n"+c.code))}}
		if s.onlyComputes() != c.want {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}
