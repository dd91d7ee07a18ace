//go:build nogonum

package typeinfo

// gonumData is empty: this binary is built without gonum.
var gonumData []byte
