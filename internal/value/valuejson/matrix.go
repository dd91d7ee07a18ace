package valuejson

import (
	"strings"

	"farm/internal/value/codec"
)

// This file reads the matrices of gonum from their fields, for Display and Matrix. It has only
// their encoded bytes, and knows their layouts by name. The first field of a matrix is a struct of
// gonum's package blas64, which has the dimensions and a slice with the stored elements. The first
// field of a Transpose type is the matrix that it wraps.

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
	stride       int // distance between two rows, in elements
	below, above int // numbers of stored diagonals beside the main one
	transposed   bool

	elem          *codec.TypeDesc
	offset, count int // place and number of the stored elements
}

// readMatrix reads the matrix of type typ at the current offset, also behind pointers and
// interfaces. It reports false for other values.
func (w *Writer) readMatrix(typ, depth int) (m matrix, ok bool) {
	if depth > codec.MaxTypeDepth {
		return m, false
	}
	switch desc := &w.Descs[typ]; {
	case desc.Kind == codec.Interface:
		if held, hasValue := w.InterfaceType(); hasValue {
			return w.readMatrix(held, depth+1)
		}
	case desc.Kind == codec.Pointer:
		if ref := w.ReadRef(desc); ref.Tag == codec.TagWhole || ref.Tag == codec.TagInterior {
			w.SeekPointee(desc, ref)
			return w.readMatrix(desc.Elem, depth+1)
		}
	case desc.Pkg != matrixPackage || !hasDisplay(desc):
		return m, false
	case strings.HasPrefix(desc.Name, "Transpose"):
		m, ok = w.readMatrix(desc.Fields[0].Type, depth+1)
		m.transposed = !m.transposed
	default:
		m.form = matrixForms[desc.Name]
		ok = w.readBLAS(&w.Descs[desc.Fields[0].Type], &m)
	}
	return m, ok
}

// readBLAS fills m from a structure of BLAS. It reports whether the structure is valid.
func (w *Writer) readBLAS(desc *codec.TypeDesc, m *matrix) bool {
	// The numeric fields by their names in package blas64. A field that the type lacks is 0. Uplo
	// tells whether the upper or the lower triangle is stored, and Diag is 'U' if the diagonal has
	// ones that are not stored.
	numbers := map[string]int{}
	for _, f := range desc.Fields {
		switch field := &w.Descs[f.Type]; field.Kind {
		case codec.Int:
			numbers[f.Name] = int(w.Varint())
		case codec.Uint8:
			numbers[f.Name] = int(w.Byte())
		case codec.Slice:
			ref := w.ReadRef(field)
			m.elem = &w.Descs[field.Elem]
			if afterRef := w.Offset; ref.Tag == codec.TagWhole || ref.Tag == codec.TagInterior {
				w.Offset = w.Objects[ref.Object].Offset
				if ref.Tag == codec.TagInterior {
					w.SeekRef(ref)
				}
				m.offset, m.count = w.Offset, ref.Len
				w.Offset = afterRef
			}
		default:
			return false
		}
	}
	// Each type has only one term of each sum, and the other term is 0.
	m.rows, m.cols, m.stride = numbers["Rows"]+numbers["N"], numbers["Cols"]+numbers["N"], numbers["Stride"]+numbers["Inc"]
	m.below, m.above = m.rows, m.cols
	switch {
	case m.form == formVector:
		m.cols = 1
	case m.form == formDiagonal:
		m.below, m.above = 0, 0
	case m.form&formBand != 0:
		// A general band has KL diagonals below and KU above. A triangular or symmetric one has K.
		m.below, m.above = numbers["KL"]+numbers["K"], numbers["KU"]+numbers["K"]
	}
	switch numbers["Uplo"] {
	case 'U':
		m.below = 0
	case 'L':
		m.above = 0
	}
	hasKnownElements := m.elem != nil && (m.elem.Kind == codec.Float64 || m.elem.Kind == codec.Complex128)
	return hasKnownElements && m.count <= len(w.Data) && numbers["Diag"] != 'U'
}

// index returns the position of the element in row i and column j among the stored elements. It
// reports false for a zero that is not stored.
func (m *matrix) index(i, j int) (int, bool) {
	if m.transposed {
		i, j = j, i
	}
	if m.form&formSymmetric != 0 && !m.stores(i, j) {
		i, j = j, i
	}
	switch {
	case !m.stores(i, j):
		return 0, false
	case m.form == formDiagonal:
		return i * m.stride, true
	case m.form&formBand != 0:
		return i*m.stride + m.below + j - i, true
	}
	return i*m.stride + j, true
}

// stores reports whether row i and column j meet on one of the stored diagonals.
func (m *matrix) stores(i, j int) bool { return i-j <= m.below && j-i <= m.above }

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
		w.checkSize()
	}
	w.put("]")
}

// seekMatrixElement moves to an element. It reports false for a zero that is not stored.
func (w *Writer) seekMatrixElement(m *matrix, i, j int) bool {
	position, stored := m.index(i, j)
	if !stored {
		return false
	}
	w.Offset = m.offset + position*m.elem.MinSize
	if position < 0 || position >= m.count || w.Offset > len(w.Data) {
		w.Fail("element %d of a matrix with %d", position, m.count)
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
