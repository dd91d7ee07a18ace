package valuejson

import (
	"strings"

	"farm/internal/value/codec"
)

// This file reads the matrices of gonum from their fields, for Display and Matrix.

const matrixPackage = "gonum.org/v1/gonum/mat"

// matrixForm describes how a type stores its elements. It is a set of bits.
type matrixForm int

const (
	formDense     matrixForm = 1 << iota
	formVector               // a single column, which is shown as a list
	formDiagonal             // only the diagonal is stored
	formBand                 // each row has only the elements around the diagonal
	formSymmetric            // one triangle stands for both
)

// matrixForms has the types whose first field is a structure of BLAS.
var matrixForms = map[string]matrixForm{
	"Dense": formDense, "CDense": formDense, "TriDense": formDense, "SymDense": formSymmetric,
	"VecDense": formVector, "DiagDense": formDiagonal,
	"BandDense": formBand, "TriBandDense": formBand, "SymBandDense": formBand | formSymmetric,
}

// matrix locates the elements of a matrix in a unit.
type matrix struct {
	form         matrixForm
	rows, cols   int
	stride       int
	below, above int // numbers of stored diagonals beside the main one
	transposed   bool

	elem      *codec.TypeDesc
	offset, n int // place and number of the stored elements
}

// readMatrix reads the matrix of type t at the current offset, also behind pointers and interfaces.
// It reports false for other values.
func (w *Writer) readMatrix(t, depth int) (m matrix, ok bool) {
	switch d := &w.Descs[t]; {
	case depth > codec.MaxTypeDepth: // too deep for a matrix
	case d.Kind == codec.Interface:
		if held, there := w.InterfaceType(); there {
			return w.readMatrix(held, depth+1)
		}
	case d.Kind == codec.Pointer:
		if r := w.ReadRef(d); r.Tag == codec.TagWhole || r.Tag == codec.TagInterior {
			w.SeekPointee(d, r)
			return w.readMatrix(d.Elem, depth+1)
		}
	case d.Pkg != matrixPackage || !hasDisplay(d): // no matrix
	case strings.HasPrefix(d.Name, "Transpose"):
		m, ok = w.readMatrix(d.Fields[0].Type, depth+1)
		m.transposed = !m.transposed
	default:
		m.form = matrixForms[d.Name]
		ok = w.readBLAS(&w.Descs[d.Fields[0].Type], &m)
	}
	return m, ok
}

// readBLAS fills m from a structure of BLAS. It reports whether the structure is valid.
func (w *Writer) readBLAS(d *codec.TypeDesc, m *matrix) bool {
	// The numeric fields by their names in package blas64. A field that the type lacks is 0. Uplo
	// tells whether the upper or the lower triangle is stored, and Diag is 'U' if the diagonal has
	// ones that are not stored.
	n := map[string]int{}
	for _, f := range d.Fields {
		switch field := &w.Descs[f.Type]; field.Kind {
		case codec.Int:
			n[f.Name] = int(w.Varint())
		case codec.Uint8:
			n[f.Name] = int(w.Byte())
		case codec.Slice:
			r := w.ReadRef(field)
			m.elem = &w.Descs[field.Elem]
			if behind := w.Offset; r.Tag == codec.TagWhole || r.Tag == codec.TagInterior {
				w.Offset = w.Objects[r.Object].Offset
				if r.Tag == codec.TagInterior {
					w.SeekRef(r)
				}
				m.offset, m.n, w.Offset = w.Offset, r.Len, behind
			}
		default:
			return false
		}
	}
	// Each type has only one term of each sum, and the other term is 0.
	m.rows, m.cols, m.stride = n["Rows"]+n["N"], n["Cols"]+n["N"], n["Stride"]+n["Inc"]
	m.below, m.above = m.rows, m.cols
	switch {
	case m.form == formVector:
		m.cols = 1
	case m.form == formDiagonal:
		m.below, m.above = 0, 0
	case m.form&formBand != 0:
		// A general band has KL diagonals below and KU above. A triangular or symmetric one has K.
		m.below, m.above = n["KL"]+n["K"], n["KU"]+n["K"]
	}
	switch n["Uplo"] {
	case 'U':
		m.below = 0
	case 'L':
		m.above = 0
	}
	return m.elem != nil && (m.elem.Kind == codec.Float64 || m.elem.Kind == codec.Complex128) && m.n <= len(w.Data) && n["Diag"] != 'U'
}

// index returns the position of an element in the stored ones. It reports false for a zero that is
// not stored.
func (m *matrix) index(i, j int) (int, bool) {
	if m.transposed {
		i, j = j, i
	}
	if m.form&formSymmetric != 0 && (i-j > m.below || j-i > m.above) {
		i, j = j, i
	}
	switch {
	case i-j > m.below || j-i > m.above:
		return 0, false
	case m.form == formDiagonal:
		return i * m.stride, true
	case m.form&formBand != 0:
		return i*m.stride + m.below + j - i, true
	}
	return i*m.stride + j, true
}

// size returns the numbers of rows and columns after a transposition.
func (m *matrix) size() (rows, cols int) {
	if m.transposed {
		return m.cols, m.rows
	}
	return m.rows, m.cols
}

// matrix writes a list of rows, or a list of numbers for a vector.
func (w *Writer) matrix(m *matrix) {
	rows, cols := m.size()
	w.sequence(rows, func(i int) {
		if m.form == formVector && !m.transposed {
			w.element(m, i, 0)
		} else {
			w.sequence(cols, func(j int) { w.element(m, i, j) })
		}
	})
}

// sequence writes a list with n elements.
func (w *Writer) sequence(n int, write func(i int)) {
	w.put("[")
	for i := range n {
		if i > 0 {
			w.put(",")
		}
		write(i)
		if len(w.out) > w.Options.MaxBytes {
			panic(&codec.LimitError{What: "MaxBytes", Limit: w.Options.MaxBytes, Got: len(w.out)})
		}
	}
	w.put("]")
}

// seekMatrixElement moves to an element. It reports false for a zero that is not stored.
func (w *Writer) seekMatrixElement(m *matrix, i, j int) bool {
	at, stored := m.index(i, j)
	if !stored {
		return false
	}
	w.Offset = m.offset + at*m.elem.MinSize
	if at < 0 || at >= m.n || w.Offset > len(w.Data) {
		w.Fail("element %d of a matrix with %d", at, m.n)
	}
	return true
}

func (w *Writer) element(m *matrix, i, j int) {
	switch {
	case !w.seekMatrixElement(m, i, j):
		w.put("0")
	case m.elem.Kind == codec.Complex128:
		w.complex(m.elem)
	default:
		w.basic(m.elem)
	}
}
