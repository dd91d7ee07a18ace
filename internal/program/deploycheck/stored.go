package deploycheck

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"farm/internal/value/schema"
)

// This file reads, writes and copies descriptions. Their types refer to each other by index, so a
// copy into another description must renumber all references.

// Limits of a description.
const (
	maxJSON = 32 << 20 // bytes
	// maxPromoted limits the fields of a struct together with its embedded structs, as the decoder
	// does.
	maxPromoted = 1 << 14
)

var errDamaged = errors.New("the description of the program is damaged")

// Parse reads the JSON of a description. Compare can trust the result.
func Parse(text []byte) (*schema.Description, error) {
	var head struct{ Format int }
	if err := json.Unmarshal(text, &head); err != nil || head.Format < 1 {
		return nil, errDamaged
	}
	if head.Format > schema.Format {
		return nil, fmt.Errorf("a later version of farm has described the program in format %d: upgrade this client", head.Format)
	}
	var d schema.Description
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, errDamaged
	}
	if len(d.Types) == 0 {
		d.Types = []schema.Type{{}} // the first type stands for no type
	}
	if !isWellFormed(&d) {
		return nil, errDamaged
	}
	return &d, nil
}

// isWellFormed reports whether all references are in range, and no struct has more than maxPromoted
// fields, which also rules out a struct that embeds itself.
func isWellFormed(d *schema.Description) bool {
	refs := detachStructRefs(d.Structs)
	for i := range d.Types {
		refs = append(refs, detachTypeRefs(&d.Types[i])...)
	}
	if slices.ContainsFunc(refs, func(r *schema.Ref) bool { return *r < 0 || int(*r) >= len(d.Types) }) {
		return false
	}
	return !slices.ContainsFunc(d.Types, func(t schema.Type) bool { return remainingAfter(d, t, maxPromoted) < 0 })
}

// remainingAfter counts the fields of a type and of its embedded structs against a limit, and
// returns the rest of that limit. It stops below zero, so it also ends for a struct that embeds
// itself.
func remainingAfter(d *schema.Description, t schema.Type, remaining int) int {
	for _, f := range t.Fields {
		remaining--
		if remaining >= 0 && (f.Embedded || f.Open) {
			remaining = remainingAfter(d, d.Types[f.Type], remaining)
		}
	}
	return remaining
}

// Encode returns the form in which a deployment keeps a description: its JSON, compressed with
// gzip.
func Encode(d *schema.Description) ([]byte, error) {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	err := errors.Join(json.NewEncoder(w).Encode(d), w.Close())
	return b.Bytes(), err
}

// Decode is the reverse of Encode.
func Decode(stored []byte) (*schema.Description, error) {
	r, err := gzip.NewReader(bytes.NewReader(stored))
	if err != nil {
		return nil, errDamaged
	}
	text, err := io.ReadAll(io.LimitReader(r, maxJSON))
	if err != nil {
		return nil, errDamaged
	}
	return Parse(text)
}

// detachTypeRefs replaces the lists of a type by copies, and returns pointers to its references.
// The caller can change these without changing a type that has shared the lists.
func detachTypeRefs(t *schema.Type) []*schema.Ref {
	t.Fields, t.Holds, t.Former = slices.Clone(t.Fields), slices.Clone(t.Holds), slices.Clone(t.Former)
	refs := []*schema.Ref{&t.Key, &t.Elem}
	for i := range t.Fields {
		refs = append(refs, &t.Fields[i].Type)
	}
	return slices.Concat(refs, addresses(t.Holds), addresses(t.Former))
}

// detachStructRefs is detachTypeRefs for structs with methods.
func detachStructRefs(list []schema.Struct) (refs []*schema.Ref) {
	for i := range list {
		s := &list[i]
		s.Methods = slices.Clone(s.Methods)
		refs = append(refs, &s.Fields)
		for j := range s.Methods {
			s.Methods[j].Params = slices.Clone(s.Methods[j].Params)
			refs = append(refs, addresses(s.Methods[j].Params)...)
			s.Methods[j].Results = slices.Clone(s.Methods[j].Results)
			refs = append(refs, addresses(s.Methods[j].Results)...)
		}
	}
	return refs
}

func addresses(list []schema.Ref) (refs []*schema.Ref) {
	for i := range list {
		refs = append(refs, &list[i])
	}
	return refs
}

// Values of the parameter keepFormer.
const (
	withFormer    = true
	withoutFormer = false
)

// copyTypes copies the types that from.Structs use into the other description, and returns
// from.Structs with references to the copies. The copies have former fields and removed constants
// only with keepFormer. Their order depends only on the structs, so equal programs get equal
// descriptions.
func copyTypes(to, from *schema.Description, keepFormer bool) []schema.Struct {
	structs := slices.Clone(from.Structs)
	copies := map[schema.Ref]schema.Ref{noType: noType} // from old to new references
	var originals []schema.Ref
	// redirect points references to the copies. It reserves an entry for each type that has no copy
	// yet, which the loop below fills.
	redirect := func(refs []*schema.Ref) {
		for _, r := range refs {
			if _, known := copies[*r]; !known {
				copies[*r] = to.Add(schema.Type{})
				originals = append(originals, *r)
			}
			*r = copies[*r]
		}
	}
	redirect(detachStructRefs(structs))
	for i := 0; i < len(originals); i++ { // the list grows
		t := from.Types[originals[i]]
		if !keepFormer {
			t.Former = nil
			t.Constants = slices.DeleteFunc(slices.Clone(t.Constants), func(c schema.Constant) bool { return c.Removed })
		}
		redirect(detachTypeRefs(&t))
		to.Types[copies[originals[i]]] = t
	}
	return structs
}

// join puts the types of two programs into one description, so that they can be compared. The first
// result is a copy of the next description, with the types of the present one added. The second
// result has the present structs, which refer to the added types.
//
// A rollback deploys a stored description, which can list former fields and removed constants. join
// omits these, because the present description has the up-to-date lists.
func join(next, present *schema.Description) (*schema.Description, []schema.Struct) {
	d := &schema.Description{Format: schema.Format, Package: next.Package, Flags: next.Flags, Inspected: next.Inspected, Types: []schema.Type{{}}}
	d.Structs = copyTypes(d, next, withoutFormer)
	return d, copyTypes(d, present, withFormer)
}

// compact returns a description without the types that its structs do not use.
func compact(joined *schema.Description) *schema.Description {
	d := &schema.Description{Format: joined.Format, Package: joined.Package, Flags: joined.Flags, Inspected: joined.Inspected, Types: []schema.Type{{}}}
	d.Structs = copyTypes(d, joined, withFormer)
	return d
}
