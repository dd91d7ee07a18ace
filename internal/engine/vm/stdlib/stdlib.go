// Package stdlib contains the native packages that programs of the virtual machine can use: their
// types, functions and variables, and the source of generic packages. It is not meant for users.
//
// The generator in folder gen writes all of it for the Go version in go.mod. "make check-generate"
// fails if the files are out of date. The tables cost only binary size: nothing runs until a
// program asks for a member.
package stdlib

//go:generate go run ./gen

import (
	"bufio"
	"bytes"
	"compress/flate"
	_ "embed"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"
)

// Package contains functions that find the exported members of a native package by name. For
// unknown names they return nil.
type Package struct {
	Type func(name string) reflect.Type
	Func func(name string) any // returns a function
	Var  func(name string) any // returns the address of a variable
}

// Table maps import paths to packages. It implements vm.Symbols.
type Table map[string]Package

// Std returns the packages that cells can import.
func Std() Table { return std }

// Type returns an exported type, or nil if the type is unknown or generic.
func (t Table) Type(pkg, name string) reflect.Type {
	if p, ok := t[pkg]; ok {
		return p.Type(name)
	}
	return nil
}

// Func returns an exported function, or the zero Value if the function is unknown or generic.
func (t Table) Func(pkg, name string) reflect.Value {
	if p, ok := t[pkg]; ok {
		return reflect.ValueOf(p.Func(name))
	}
	return reflect.Value{}
}

// Var returns the address of an exported variable, or the zero Value if it is unknown.
func (t Table) Var(pkg, name string) reflect.Value {
	if p, ok := t[pkg]; ok {
		return reflect.ValueOf(p.Var(name))
	}
	return reflect.Value{}
}

//go:embed sources.bin
var blob []byte

// maxString is the greatest size of one string in the embedded data, in bytes.
const maxString = 4 << 20

// Sources returns the packages that the VM compiles from source: import path → file name →
// text.
var Sources = sync.OnceValues(func() (map[string]map[string]string, error) { return parse(blob) })

// parse decodes the embedded sources. Each file consists of three strings, each after its length:
// the import path, the file name and the text.
func parse(blob []byte) (map[string]map[string]string, error) {
	r := bufio.NewReader(flate.NewReader(bytes.NewReader(blob)))
	next := func() (string, error) {
		n, err := binary.ReadUvarint(r)
		if err != nil {
			return "", err
		}
		if n > maxString {
			return "", fmt.Errorf("stdlib: the embedded sources are damaged: string of %d bytes", n)
		}
		b := make([]byte, n)
		_, err = io.ReadFull(r, b)
		return string(b), err
	}
	out := map[string]map[string]string{}
	for {
		path, err := next()
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return nil, err
		}
		fileName, err := next()
		if err != nil {
			return nil, err
		}
		text, err := next()
		if err != nil {
			return nil, err
		}
		if out[path] == nil {
			out[path] = map[string]string{}
		}
		out[path][fileName] = text
	}
}
