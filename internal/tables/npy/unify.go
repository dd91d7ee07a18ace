package npy

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// commonTypes returns the candidates for the one element type of an array that got numbers of
// different types, the best first. No candidate is smaller than a type in runs, which are the
// stretches of elements with one type, so the elements can be converted in place, from the end of
// the file.
func commonTypes(runs []run) []reflect.Type {
	has := func(letter byte) bool {
		return slices.ContainsFunc(runs, func(r run) bool { return letterOf(r.elem.Kind()) == letter })
	}
	switch {
	case has('c'):
		return []reflect.Type{goTypes["c16"]}
	case has('f'):
		return []reflect.Type{goTypes["f8"], goTypes["i8"], goTypes["u8"]}
	}
	return []reflect.Type{goTypes["i8"], goTypes["u8"]}
}

// unify gives all elements in the file one type.
func (w *Writer) unify() (all run, err error) {
	if len(w.runs) == 1 {
		return w.runs[0], nil
	}
	for _, r := range w.runs {
		all.count += r.count
	}
	var misfits []string
	for _, all.elem = range commonTypes(w.runs) {
		misfit, err := w.convertAll(all, false) // a dry run, because a conversion cannot be undone
		if err != nil {
			return all, err
		}
		if !misfit.IsValid() {
			_, err = w.convertAll(all, true)
			return all, err
		}
		misfits = append(misfits, fmt.Sprintf("%s cannot hold %v", all.elem, misfit))
	}
	return all, invalid("the numbers have different types, and no type holds each of them exactly: %s", strings.Join(misfits, ", "))
}

// convertAll converts all elements to the type all.elem, and returns an element that does not fit,
// if there is one. Without store it only checks, and with store it replaces the elements in the
// file. It goes from the last block to the first, so that no block overwrites unread elements.
func (w *Writer) convertAll(all run, store bool) (misfit reflect.Value, err error) {
	const blockElements = bufferBytes / 8
	fromEnd, toEnd := int64(w.start), int64(w.start)+all.bytes()
	for _, r := range w.runs {
		fromEnd += r.bytes()
	}
	for _, r := range slices.Backward(w.runs) {
		n := int(min(r.count, blockElements))
		from, to := makeList(r.elem, n), makeList(all.elem, n)
		for left := r.count; left > 0; left -= int64(n) {
			n = int(min(left, blockElements))
			from, to = from.Slice(0, n), to.Slice(0, n)
			fromEnd, toEnd = fromEnd-int64(len(memoryOf(from))), toEnd-int64(len(memoryOf(to)))
			if _, err := w.file.ReadAt(memoryOf(from), fromEnd); err != nil {
				return misfit, err
			}
			if fitting := convert(to, from); fitting < n {
				return from.Index(fitting), nil
			}
			if !store {
				continue
			}
			if _, err := w.file.WriteAt(memoryOf(to), toEnd); err != nil {
				return misfit, err
			}
		}
	}
	return misfit, nil
}
