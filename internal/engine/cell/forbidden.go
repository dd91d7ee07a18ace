package cell

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	celljson "farm/internal/base/text/celljson"
	"farm/internal/engine/typeinfo/packages"
)

// This file has the reasons for which cells may not use a package or one of its members, and the
// step of the compiler that refuses such members: checkAllowed.

const (
	// useProgram ends the reason for a refusal that does not apply to programs.
	useProgram       = "; a program can use it (docs/programs.md)"
	noFiles          = "a cell has no files" + useProgram
	affectsProcess   = "it changes the whole process, which also runs other cells"
	runsLater        = "it runs code after the cell has returned"
	showsEngineStack = "it would return the stack of the engine, not of the cell"
	noLogger         = "the log of a cell is the output of its task"
)

// forbiddenMembers maps the members of allowed packages that cells may not use to the reason.
var forbiddenMembers = map[string]string{
	"time.AfterFunc":                    runsLater,
	"context.AfterFunc":                 runsLater,
	"fmt.Scan":                          "a cell has no standard input",
	"fmt.Scanf":                         "a cell has no standard input",
	"fmt.Scanln":                        "a cell has no standard input",
	"text/template.ParseFS":             noFiles,
	"text/template.ParseGlob":           noFiles,
	"text/template.ParseFiles":          noFiles,
	"text/template.Template.ParseFS":    noFiles,
	"text/template.Template.ParseGlob":  noFiles,
	"text/template.Template.ParseFiles": noFiles,
	"html/template.ParseFS":             noFiles,
	"html/template.ParseGlob":           noFiles,
	"html/template.ParseFiles":          noFiles,
	"html/template.Template.ParseFS":    noFiles,
	"html/template.Template.ParseGlob":  noFiles,
	"html/template.Template.ParseFiles": noFiles,
	"path/filepath.Abs":                 noFiles,
	"path/filepath.EvalSymlinks":        noFiles,
	"path/filepath.Glob":                noFiles,
	"path/filepath.Walk":                noFiles,
	"path/filepath.WalkDir":             noFiles,
	"archive/zip.OpenReader":            "a cell has no files: use zip.NewReader",
	"archive/zip.RegisterCompressor":    affectsProcess + ": use the method of Writer",
	"archive/zip.RegisterDecompressor":  affectsProcess + ": use the method of Reader",
	"encoding/gob.Register":             affectsProcess,
	"encoding/gob.RegisterName":         affectsProcess,
	"hash/maphash.ComparableHasher":     "the engines cannot hash values of every type" + useProgram,
	"image.RegisterFormat":              affectsProcess,
	"os.Stdin":                          "a cell has no standard input",
	"os.Setenv":                         "a cell has no environment",
	"os.Unsetenv":                       "a cell has no environment",
	"os.File.Close":                     "the output of a task is not a file",
	"os.File.Fd":                        "the output of a task is not a file",
	"os.File.SyscallConn":               "the output of a task is not a file",
	"runtime.SetFinalizer":              runsLater,
	"runtime.AddCleanup":                runsLater,
	"runtime.ReadMemStats":              "it would measure the engine, not the cell",
	"runtime.MemStats":                  "it would measure the engine, not the cell",
	"runtime.Caller":                    showsEngineStack,
	"runtime.Callers":                   showsEngineStack,
	"runtime.CallersFrames":             showsEngineStack,
	"runtime.FuncForPC":                 showsEngineStack,
	"runtime.Stack":                     showsEngineStack,
	"log.New":                           noLogger,
	"log.Logger":                        noLogger,
	"log.Default":                       noLogger,
	"log.SetOutput":                     noLogger,
	"log.Writer":                        noLogger,
	"log.Output":                        noLogger,
	"log.Lshortfile":                    showsEngineStack,
	"log.Llongfile":                     showsEngineStack,
}

// jsonV2Members lists the members of encoding/json that belong to encoding/json/v2 or
// encoding/json/jsontext. Package typeinfo lacks them, so cells do not see them.
var jsonV2Members = strings.Fields(`Options DefaultOptionsV1 CallMethodsWithLegacySemantics FormatByteArrayAsArray FormatBytesWithLegacySemantics
	FormatDurationAsNano MatchCaseSensitiveDelimiter MergeWithLegacySemantics OmitEmptyWithLegacySemantics ParseBytesWithLooseRFC4648
	ParseTimeWithLooseRFC3339 ReportErrorsWithLegacySemantics StringifyWithLegacySemantics UnmarshalArrayFromAnyLength
	Number.MarshalJSONTo Number.UnmarshalJSONFrom UnmarshalTypeError.Err UnmarshalTypeError.Unwrap RawMessage.Canonicalize RawMessage.Clone
	RawMessage.Compact RawMessage.Format RawMessage.Indent RawMessage.IsValid RawMessage.Kind RawMessage.String`)

// whyHidden explains why the member name ("F" or "T.M") is missing from package p as cells see it.
// It returns "" if it knows no reason, so that the member is simply undefined.
func whyHidden(p *types.Package, name string) string {
	switch {
	case isPartial(p): // such as os, of which cells see only a few members
		return whyMemberForbidden(p.Path(), name)
	case p.Path() == celljson.Path && slices.Contains(jsonV2Members, name):
		return "cells have encoding/json without the additions of encoding/json/v2" + useProgram
	}
	return ""
}

// whyMemberForbidden explains why cells cannot use a member of a package that they see only in
// part.
func whyMemberForbidden(path, name string) string {
	if why := forbiddenMembers[path+"."+name]; why != "" {
		return why
	}
	return whyPackageForbidden(path)
}

func whyPackageForbidden(path string) string {
	switch {
	case packages.IsGonum(path):
		return "cells can import these packages of gonum: " + strings.ReplaceAll(strings.Join(packages.Gonum, ", "), packages.GonumPath, "") + useProgram
	case path == "os/exec":
		return `a cell has no files and no processes; "farm run" runs commands (docs/run.md)`
	case path == "os" || strings.HasPrefix(path, "os/") || path == "io/ioutil" || path == "embed":
		return "a cell has no files and no processes" + useProgram
	case path == "net" || strings.HasPrefix(path, "net/"):
		return "a cell has no network" + useProgram
	case path == "reflect":
		return "it would return the types of the engine, not of the cell" + useProgram
	case path == "plugin" || path == "C":
		return "it can reach the memory or the process of the worker"
	case path == "unsafe" || path == "syscall" || path == "runtime" || strings.HasPrefix(path, "runtime/") || strings.HasPrefix(path, "debug/"):
		return "it can reach the memory or the process of the worker" + useProgram
	case path == "log" || strings.HasPrefix(path, "log/"):
		return `it affects the whole process: import "farm" and use farm.Logf`
	case strings.Contains(path, "."):
		return "cells can import only packages of the standard library and, with --engine vm, of gonum" + useProgram
	}
	return "cells cannot import this package" + useProgram
}

// checkAllowed refuses members of packages that cells may not use or that the engine does not have.
func (cc *checkedCell) checkAllowed() error {
	return cc.compiler.checkAllowedIn(cc.info, cc.pkg, cc.file)
}

// checkAllowedIn refuses the first use of such a member in a type-checked file. It also refuses a
// change to a variable of another package.
func (c *Compiler) checkAllowedIn(info *types.Info, pkg *types.Package, file *ast.File) error {
	var first *NotAllowedError // the earliest in the source; info.Uses has no order
	var firstPos token.Pos
	for id, obj := range info.Uses {
		if obj.Pkg() == nil || obj.Pkg() == pkg {
			continue
		}
		if obj.Pkg() == types.Unsafe && unsafeMembers[obj.Name()] {
			continue
		}
		member := memberPath(obj)
		why := c.target.whyMemberForbidden(member)
		if why == "" {
			why = c.missingReason(obj)
		}
		if why != "" && (first == nil || id.Pos() < firstPos) {
			first = &NotAllowedError{What: member, Why: why, Pos: c.positionText(id.Pos())}
			firstPos = id.Pos()
		}
	}
	if first != nil {
		return first
	}
	if changed := findForeignVarChange(info, file); changed != nil {
		what := "changing " + info.Uses[changed.Sel].Pkg().Path() + "." + changed.Sel.Name
		return &NotAllowedError{What: what, Why: "all cells share this variable", Pos: c.positionText(changed.Pos())}
	}
	return nil
}

// missingReason explains why a member is missing although the package is allowed. It returns "" if
// the member exists.
func (c *Compiler) missingReason(o types.Object) string {
	path := o.Pkg().Path()
	switch {
	case o.Pkg() == types.Unsafe:
		return whyPackageForbidden(path)
	case o.Parent() == o.Pkg().Scope() && c.target.lacks(path, o.Name()):
		return "the engine yaegi does not support it"
	}
	return ""
}
