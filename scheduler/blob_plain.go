package scheduler

import (
	"errors"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// A bundle with attributes can have a plain twin, which has the same files without their attributes, and shares most chunks with it.
// Clients up to release 0.11 have sent twins for workers of release 0.3. No worker reads them, but logs and records have them.

// ErrPlainBundles is the error for a plain twin below the level PlainBundles.
var ErrPlainBundles = errors.New("files for workers of several releases need feature level 5: upgrade all nodes")

// The numbers of manifests that a bundle can have. The first two are encoded like a bool.
const (
	noBundle = iota
	singleBundle
	twinBundles
)

// HasPlain reports whether a bundle has a plain twin. a can be nil.
func (a *Attachments) HasPlain() bool {
	return a != nil && (a.PlainShared != nil || a.PlainInput != nil)
}

// withoutPlain returns the attachments without their plain twins. a can be nil.
func (a *Attachments) withoutPlain() *Attachments {
	if !a.HasPlain() {
		return a
	}
	return &Attachments{Program: a.Program, Shared: a.Shared, Input: a.Input}
}

// plainAllowed checks the plain twins. a can be nil.
func (a *Attachments) plainAllowed(level uint64) Result {
	if !a.HasPlain() {
		return Result{Code: OK}
	}
	lacksShared := a.PlainShared != nil && a.Shared == nil
	lacksInput := a.PlainInput != nil && a.Input == nil
	switch {
	case level < PlainBundles:
		return refuse(Invalid, "%v", ErrPlainBundles)
	case lacksShared || lacksInput:
		return refuse(Invalid, "a plain twin needs its bundle")
	}
	return Result{Code: OK}
}

// appendBundle encodes a bundle and its twin, which can both be nil.
func appendBundle(b []byte, bundle, plain *chunk.Manifest) []byte {
	switch {
	case bundle == nil:
		return append(b, noBundle)
	case plain == nil:
		return bundle.AppendTo(append(b, singleBundle))
	}
	return plain.AppendTo(bundle.AppendTo(append(b, twinBundles)))
}

// readBundle is the opposite of appendBundle.
func readBundle(r *wire.Reader) (bundle, plain *chunk.Manifest) {
	if rest := r.Rest(); len(rest) > 0 && rest[0] == twinBundles {
		r.Byte()
		bundle = new(chunk.ReadManifest(r))
		return bundle, new(chunk.ReadManifest(r))
	}
	if r.Bool() {
		bundle = new(chunk.ReadManifest(r))
	}
	return bundle, nil
}
