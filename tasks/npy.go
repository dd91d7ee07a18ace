package tasks

import (
	"errors"
	"fmt"
	"io"

	"farm/internal/tables/npy"
)

// MaxArrayBytes is the greatest size of an array from a .npy file in memory, in bytes. Each
// namespace can get at most MaxItemBytes of it.
const MaxArrayBytes = 2 << 30

// ReadArray reads a .npy file of NumPy, for [View.SetArray] and [View.ScatterArray]. The result
// consists of nested slices of the file's type, such as a [][]float32. A last dimension of at most
// four becomes a Go array, unless it is the only one, so a picture is a [][][3]uint8.
//
// The error is ErrInvalid if the file is cut or has other elements than booleans or numbers, and
// ErrLimit if its header claims more than MaxArrayBytes.
func ReadArray(file io.Reader) (any, error) {
	array, err := npy.Read(file, MaxArrayBytes)
	switch {
	case errors.Is(err, npy.ErrLimit):
		return nil, fmt.Errorf("%w: read a .npy file: %w", ErrLimit, err)
	case errors.Is(err, npy.ErrInvalid):
		return nil, fmt.Errorf("%w: read a .npy file: %w", ErrInvalid, err)
	case err != nil:
		return nil, fmt.Errorf("read a .npy file: %w", err)
	}
	return array.Value, nil
}
