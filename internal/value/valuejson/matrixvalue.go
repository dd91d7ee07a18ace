package valuejson

import (
	"slices"

	"farm/internal/value/codec"
)

// Matrix returns the rows of an encoded variable (a root of a unit) that is a matrix of gonum, also
// behind pointers and interfaces, or the elements of a vector. The numbers are float64 or
// complex128. It returns nil for other values. It panics with a *codec.CorruptError, or a
// *codec.LimitError if the result would exceed maxBytes.
func Matrix(unit []byte, index, maxBytes int) any {
	var w Writer
	descs, _ := (&codec.Reader{Data: unit}).ReadHeader()
	if !slices.ContainsFunc(descs, func(desc codec.TypeDesc) bool { return desc.Pkg == matrixPackage }) {
		return nil
	}
	w.Load(unit, MarshalOptions{})
	w.Offset = w.Objects[index].Offset
	m, ok := w.readMatrix(w.Objects[index].Type, 0)
	if !ok || m.rows < 0 || m.cols < 0 {
		return nil
	}
	// The result can be far larger than the unit, because a diagonal matrix stores few of its
	// elements. The product of floats cannot overflow.
	elements := float64(max(m.rows, 1)) * float64(max(m.cols, 1))
	if elements > float64(maxBytes/m.elem.MinSize) {
		panic(&codec.LimitError{What: "MaxBytes", Limit: maxBytes, Got: m.rows * m.cols * m.elem.MinSize})
	}
	readFloat := func() float64 { return w.Float(codec.Float64) }
	if m.elem.Kind == codec.Complex128 {
		return matrixRows(&w, &m, func() complex128 { return complex(readFloat(), readFloat()) })
	}
	return matrixRows(&w, &m, readFloat)
}

// matrixRows returns a [][]T, or a []T for a vector. read reads the element at the present offset.
func matrixRows[T any](w *Writer, m *matrix, read func() T) any {
	rows, cols := m.size()
	all, list := make([]T, rows*cols), make([][]T, rows)
	for i := range list {
		list[i] = all[i*cols : (i+1)*cols]
		for j := range cols {
			if w.seekMatrixElement(m, i, j) {
				list[i][j] = read()
			}
		}
	}
	if m.form == formVector && !m.transposed {
		return all
	}
	return list
}
