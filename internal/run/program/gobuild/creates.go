package gobuild

import (
	"context"
	"regexp"
	"slices"
)

// createsFile matches the usual ways to create a file.
var createsFile = regexp.MustCompile(`\bos\.(Create|WriteFile|O_CREATE)\b`)

// CreatesFiles reports whether a function seems to create files, itself or through other code of the
// package. The empty name stands for main. It is a guess for a warning, and ignores imported packages.
func (p *Package) CreatesFiles(ctx context.Context, name string) bool {
	if !slices.ContainsFunc(p.Files, func(f *File) bool { return createsFile.Match(f.Text) }) {
		return false
	}
	n, err := p.needsOf(ctx, name)
	return err == nil && slices.ContainsFunc(n.list, func(d *decl) bool {
		_, node := d.extent()
		return createsFile.Match(d.file.Text[d.file.offset(node.Pos()):d.file.offset(node.End())])
	})
}
