package npy

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A Writer stores each number with its own type, because it cannot know which types will follow.
// This file converts them to one type at the end.

// commonTypes returns the candidates for the one element type of an array that got numbers of
// different types, the best first. No candidate is smaller than the type of any run, so the
// elements can be converted in place, from the end of the file.
func commonTypes(runs []run) []reflect.Type {
	anyOfKind := func(letter byte) bool {
		return slices.ContainsFunc(runs, func(r run) bool { return letterOf(r.elem.Kind()) == letter })
	}
	switch {
	case anyOfKind('c'): // complex
		return []reflect.Type{goTypes["c16"]}
	case anyOfKind('f'): // float
		return []reflect.Type{goTypes["f8"], goTypes["i8"], goTypes["u8"]}
	}
	return []reflect.Type{goTypes["i8"], goTypes["u8"]}
}

// unify gives all elements in the file one type, and returns the single run that they then form.
func (w *Writer) unify() (all run, err error) {
	if len(w.runs) == 1 {
		return w.runs[0], nil
	}
	for _, r := range w.runs {
		all.count += r.count
	}
	var reasons []string
	const dryRun = true
	for _, candidate := range commonTypes(w.runs) {
		all.elem = candidate
		inexact, err := w.convertAll(all, dryRun) // a conversion cannot be undone
		if err != nil {
			return all, err
		}
		if !inexact.IsValid() { // all elements fit
			_, err = w.convertAll(all, !dryRun)
			return all, err
		}
		reasons = append(reasons, fmt.Sprintf("%s cannot hold %v", all.elem, inexact))
	}
	return all, invalid("the numbers have different types, and no type holds each of them exactly: %s", strings.Join(reasons, ", "))
}

// convertAll converts all elements to the type all.elem, and returns an element that does not fit,
// if there is one. Unless it is a dry run, it replaces the elements in the file. It goes from the
// last block to the first, so that no block overwrites unread elements.
func (w *Writer) convertAll(all run, dryRun bool) (inexact reflect.Value, err error) {
	const blockElements = bufferBytes / 8
	// Both offsets begin after the last element, in the old and in the new layout.
	writeOffset := int64(w.start) + all.bytes()
	readOffset := int64(w.start)
	for _, r := range w.runs {
		readOffset += r.bytes()
	}
	for _, r := range slices.Backward(w.runs) {
		n := int(min(r.count, blockElements))
		from, to := makeList(r.elem, n), makeList(all.elem, n)
		for left := r.count; left > 0; left -= int64(n) {
			n = int(min(left, blockElements))
			from, to = from.Slice(0, n), to.Slice(0, n)
			readOffset -= int64(len(memoryOf(from)))
			writeOffset -= int64(len(memoryOf(to)))
			if _, err := w.file.ReadAt(memoryOf(from), readOffset); err != nil {
				return inexact, err
			}
			if fitting := convert(to, from); fitting < n {
				return from.Index(fitting), nil
			}
			if dryRun {
				continue
			}
			if _, err := w.file.WriteAt(memoryOf(to), writeOffset); err != nil {
				return inexact, err
			}
		}
	}
	return inexact, nil
}
