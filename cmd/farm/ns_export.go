package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/urfave/cli/v2"

	"farm/internal/atomicfile"
	"farm/namespace"
	"farm/tasks"
)

func (a *app) nsExportCommand() *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "write a namespace to a file", UsageText: "farm ns export [flags] NS FILE",
		Description: "FILE may be - for standard output. An existing FILE must be an export or empty. The file has a checksum; docs/develop/format.md describes the format.",
		Flags:       a.clientFlags(),
		Action: func(c *cli.Context) error {
			args, err := wantArgs(c, 2, 2)
			if err != nil {
				return err
			}
			if args[1] == "-" && a.io.outTerm {
				return usageErrorf("ns export: a terminal cannot show an export: name a file, or redirect the output")
			}
			if err := checkExportName(args[1]); err != nil {
				return err
			}
			return a.withFarm(c, func(ctx context.Context, conn *connection) error {
				return a.runNsExport(ctx, conn, args[0], args[1], c.Bool("json"))
			})
		},
	}
}

func (a *app) runNsExport(ctx context.Context, conn *connection, name, file string, asJSON bool) error {
	held, err := conn.Namespace(name).Export(ctx)
	if err != nil {
		return err
	}
	e := &namespace.Export{Name: name, Version: held.Version, Items: held.Items}
	if file == "-" {
		return e.Write(a.io.out)
	}
	size, err := writeExport(e, file)
	if err != nil {
		return fmt.Errorf("write the export: %w", err)
	}
	if asJSON {
		return a.printJSON(exportJSON{name, held.Version, len(held.Items), size, file})
	}
	a.io.message("namespace %s, version %d, %d items, is in %s", name, held.Version, len(held.Items), file)
	return nil
}

// writeExport writes the file and returns its size.
func writeExport(e *namespace.Export, file string) (size int, err error) {
	f, err := atomicfile.Export.Create(file, 0o600)
	if _, ok := errors.AsType[*atomicfile.KindError](err); ok {
		return 0, fmt.Errorf("%w: %w", tasks.ErrConflict, err)
	}
	if err != nil {
		return 0, err
	}
	defer f.Discard()
	count := &counter{w: f}
	if err := e.Write(count); err != nil {
		return 0, err
	}
	return count.n, f.Commit()
}

// counter counts the bytes that are written to w.
type counter struct {
	w io.Writer
	n int
}

func (c *counter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += n
	return n, err
}

func (a *app) nsImportCommand() *cli.Command {
	return &cli.Command{
		Name: "import", Usage: "create a namespace from an exported file", UsageText: "farm ns import [flags] NS FILE",
		Description: "FILE may be - for standard input. The command fails if NS exists.",
		Flags:       a.clientFlags(),
		Action: func(c *cli.Context) error {
			args, err := wantArgs(c, 2, 2)
			if err != nil {
				return err
			}
			e, err := a.readExport(args[1])
			if err != nil {
				return err
			}
			return a.withFarm(c, func(ctx context.Context, conn *connection) error {
				return removeFirst(conn.Namespace(args[0]).Import(ctx, e.Items), args[0])
			})
		},
	}
}

// readExport reads an exported file and checks its content. This finds mistakes before the
// command connects.
func (a *app) readExport(file string) (*namespace.Export, error) {
	var in io.Reader = a.io.in
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, missingFile(err)
		}
		defer f.Close()
		in = f
	}
	e, err := namespace.ReadExport(in)
	if err == nil {
		err = namespace.Validate(e.Items)
	}
	if err == nil {
		err = namespace.Check(e.Items, "")
	}
	if err != nil {
		return nil, fmt.Errorf("import %s: %w", file, err)
	}
	return e, nil
}
