package ns

import (
	"context"
	"errors"
	"os"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/datafile"
	"farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/tasks"
)

// withVariable calls do with a connection and the type of a variable, which decides how the files
// are read. The type is nil if the variable does not exist. With --preview the connection is nil.
func (a *actions) withVariable(c *cli.Context, reader *datafile.Reader, selection, key string, do func(*connect.Connection, *records.Type) error) error {
	canReadTwice, err := reader.CheckInputs()
	if err != nil {
		return err
	}
	// Mistakes in JSON do not depend on the type, so find them before connecting.
	if canReadTwice && !reader.Preview && reader.IsJSON() && areSmallFiles(reader.Paths) {
		for _, err := range reader.Records(c.Context, false /* tell */) {
			if err != nil {
				return err
			}
		}
	}
	a.farm.OnlyReads = reader.Preview
	var typ *records.Type
	err = a.farm.With(c, func(ctx context.Context, conn *connect.Connection) (err error) {
		typ, err = variableType(ctx, conn, selection, key)
		if reader.Preview {
			return err
		}
		if errors.Is(err, tasks.ErrDenied) || errors.Is(err, tasks.ErrLimit) { // writing may still be possible
			a.io.Message("the data is read without the type of %s: %v", key, err)
		} else if err != nil {
			return err
		}
		return do(conn, typ)
	})
	if !reader.Preview || c.Context.Err() != nil {
		return err
	}
	// A preview also works without a farm or a type, so it runs after the connection has ended.
	if err != nil && !errors.Is(err, connect.ErrNoFarm) {
		a.io.Message("the preview does not use the type of %s: %v", key, err)
	}
	return do(nil, typ)
}

// areSmallFiles reports whether some files are so small that checking them in advance costs less
// than starting a farm in vain.
func areSmallFiles(paths []string) bool {
	const shortBytes = 1 << 20
	var total int64
	for _, path := range paths {
		if st, err := os.Stat(path); err == nil {
			total += st.Size()
		}
	}
	return total <= shortBytes
}

// variableType returns the type of a variable in the first namespace of a selection, or nil if
// there is no such variable.
func variableType(ctx context.Context, conn *connect.Connection, selection, key string) (*records.Type, error) {
	names, _, err := connect.SelectNamespaces(ctx, conn, selection)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	items, err := conn.Namespace(names[0]).Items(ctx)
	if errors.Is(err, tasks.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	typ, err := namespace.VariableType(items, key)
	if err != nil {
		return nil, nil //nolint:nilerr // the farm decides whether the value fits
	}
	return records.TypeOf(typ), nil
}
