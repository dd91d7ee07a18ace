package ns

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/disk/atomicfile"
	"farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/tasks"
)

func (a *actions) nsExportCommand() *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "write a namespace to a file", UsageText: "farm ns export [flags] NS FILE",
		Description: "FILE may be - for standard output. An existing FILE must be an export or empty. The file has a checksum; docs/develop/format.md describes the format.",
		Flags:       cmdline.ClientFlags(),
		Action: cmdline.Action(2, 2, func(c *cli.Context, args []string) error {
			name, file := args[0], args[1]
			if err := connect.RefuseGroup(name, "an export holds one: \"farm backup\" saves all"); err != nil {
				return err
			}
			if file == "-" && a.io.OutTerm {
				return usage.Errorf("ns export: a terminal cannot show an export: name a file, or redirect the output")
			}
			if err := checkExportName(file); err != nil {
				return err
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				return a.runNsExport(ctx, conn, name, file, c.Bool("json"))
			})
		}),
	}
}

func (a *actions) runNsExport(ctx context.Context, conn *connect.Connection, name, file string, asJSON bool) error {
	content, err := conn.Namespace(name).Export(a.io.WithWarnings(ctx))
	if err != nil {
		return err
	}
	export := &namespace.Export{Name: name, Version: content.Version, Items: content.Items}
	if file == "-" {
		if err := a.io.MakeOutPrivate(); err != nil {
			return err
		}
		return export.Write(a.io.Out)
	}
	size, err := writeExport(export, file)
	if err != nil {
		return fmt.Errorf("write the export: %w", err)
	}
	delete(content.Items, namespace.ReceiptsItem) // farm's own record of IDs does not count as an item
	if asJSON {
		return a.io.PrintJSON(view.ExportJSON{Namespace: name, Version: content.Version, Items: len(content.Items), Bytes: size, File: file})
	}
	a.io.Message("namespace %s, version %d, %d items, is in %s", name, content.Version, len(content.Items), file)
	return nil
}

// writeExport writes the file and returns its size.
func writeExport(e *namespace.Export, file string) (size int, err error) {
	f, err := atomicfile.Export.Create(file, 0o600)
	if _, ok := errors.AsType[*atomicfile.KindError](err); ok { // the existing file is no export
		return 0, fmt.Errorf("%w: %w", tasks.ErrConflict, err)
	}
	if err != nil {
		return 0, err
	}
	defer f.Discard()
	count := &countingWriter{w: f}
	if err := e.Write(count); err != nil {
		return 0, err
	}
	return count.n, f.Commit()
}

// countingWriter counts the bytes that are written to w.
type countingWriter struct {
	w io.Writer
	n int
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += n
	return n, err
}

func (a *actions) nsImportCommand() *cli.Command {
	return &cli.Command{
		Name: "import", Usage: "create a namespace from an exported file", UsageText: "farm ns import [flags] NS FILE",
		Description: "FILE may be - for standard input. The command fails if NS exists. " + connect.SelectionHelp,
		Flags:       cmdline.ClientFlags(),
		Action: cmdline.Action(2, 2, func(c *cli.Context, args []string) error {
			export, err := a.readExport(args[1])
			if err != nil {
				return err
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				return a.forEachNamespace(ctx, conn, args[0], func(ctx context.Context, ns string) error {
					return withRemoveAdvice(conn.Namespace(ns).Import(ctx, export.Items), ns)
				})
			})
		}),
	}
}

// readExport reads an exported file and checks its content. This finds mistakes before the
// command connects.
func (a *actions) readExport(file string) (*namespace.Export, error) {
	in := a.io.In
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, usage.MissingFile(err)
		}
		defer f.Close()
		in = f
	}
	export, err := namespace.ReadExport(in)
	if err == nil {
		err = namespace.Validate(export.Items)
	}
	if err == nil {
		err = namespace.Check(export.Items, "") // an empty cell compiles only the declarations
	}
	if err != nil {
		return nil, fmt.Errorf("import %s: %w", file, err)
	}
	return export, nil
}

// checkExportName refuses a name that promises another format than that of an exported
// namespace. It accepts .json, under which scripts keep their exports.
func checkExportName(path string) error {
	output, err := records.OutputOf(path)
	namesNoFormat := output == records.Output{}
	namesJSON := output == records.Output{Format: records.JSON}
	if err == nil && (namesNoFormat || namesJSON) {
		return nil
	}
	return usage.Errorf("ns export: the name %s promises another format than that of an export, which only farm reads; end it in .farm, or print a variable with \"farm get\"", path)
}
