package gobuild

import (
	"go/ast"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// Reads returns the methods whose comments have schema.ReadMark, by names such as Account.Balance.
func (s *Source) Reads() (methods []string) {
	isMark := func(c *ast.Comment) bool { return strings.TrimSpace(c.Text) == schema.ReadMark }
	for _, d := range newIndex(s).all {
		if d.receiver == "" {
			continue
		}
		if doc := d.function().Doc; doc != nil && slices.ContainsFunc(doc.List, isMark) {
			methods = append(methods, d.title())
		}
	}
	return methods
}
