package ns

import (
	"context"
	"errors"
	"sync"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/front/view"
	"farm/internal/work/remark"
	"farm/tasks"
)

func (a *actions) getCommand() *cli.Command {
	return &cli.Command{
		Name: "get", Usage: "print a variable of a namespace as JSON", UsageText: "farm get [flags] NS KEY",
		Description: "KEY is the name of the variable. " + connect.SelectionHelp + " Each line of output then begins with the namespace, and all values belong to one moment. The JSON is that of Go's encoding/json, " +
			"but also has the fields in lower case and the rows of matrices. NaN, infinities and complex numbers are strings. " +
			"A terminal shows only the beginning of a long value. " +
			"A warning names data that has no JSON, or a type whose own JSON methods only its program can run.",
		Flags: cmdline.ClientFlags(
			&cli.BoolFlag{Name: "type", Usage: "print the Go type instead"},
			&cli.BoolFlag{Name: "stale", Usage: "allow an old value: any node answers from its own copy"}),
		Action: a.farm.Action(2, 2, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			o := getOptions{args[0], args[1], c.Bool("type"), c.Bool("stale"), c.Bool("json")}
			return a.runGet(ctx, conn, &o)
		}),
	}
}

type getOptions struct {
	selection string // selection of namespaces, as for Client.Select
	key       string
	showType  bool // print the type instead of the value
	stale     bool
	json      bool
}

func (a *actions) runGet(ctx context.Context, conn *connect.Connection, o *getOptions) error {
	names, many, err := connect.SelectNamespaces(ctx, conn, o.selection)
	if err != nil {
		return err
	}
	all := conn.View(names...)
	if o.stale {
		all = all.Stale()
	}
	if err := a.warnOfMessages(ctx, all); err != nil {
		return err
	}
	list, err := all.Pull(withoutRemarks(ctx), o.key)
	values, errs := map[string]*tasks.Variable{}, map[string]error{}
	if failed, ok := errors.AsType[*tasks.ViewError](err); ok {
		for _, f := range failed.Failed {
			errs[f.Namespace] = f.Err
		}
	} else if err != nil {
		return err
	}
	for i, name := range names {
		values[name] = list[i]
	}
	var warned sync.Once
	return cmdline.ForEach(ctx, a.io, names, func(ctx context.Context, ns string) (func() error, error) {
		v, err := values[ns], errs[ns]
		var text string
		switch {
		case v != nil && o.showType:
			text = v.Type
		case v != nil && v.Shown != "" && a.io.OutTerm && !o.json: // also if the value has no JSON
			text = v.Shown
		case err != nil:
			return nil, missingNamespace(ctx, conn.Namespace(ns), err)
		default:
			text = string(v.JSON)
		}
		return func() error {
			if v.Warning != "" && !o.showType {
				warned.Do(func() { a.io.Message("warning: %s in %s: %s", o.key, ns, v.Warning) })
			}
			switch {
			case o.json:
				return a.io.PrintJSON(view.VariableJSON{Namespace: ns, Key: o.key, Value: v.JSON, Type: v.Type, Version: v.Version, Index: v.Index, Warning: v.Warning})
			case many:
				a.io.PrintValue(ns+": ", text)
			default:
				a.io.PrintValue("", text)
			}
			return nil
		}, nil
	})
}

// warnOfMessages warns if the variables may lack the effects of messages. It comes before the read, which a message could
// miss and still end before a later question.
func (a *actions) warnOfMessages(ctx context.Context, v *tasks.View) error {
	warning, err := view.MessageWarning(ctx, v, "farm exec")
	if warning != "" {
		a.io.Message("%s", warning)
	}
	return err
}

// withoutRemarks keeps a read from repeating the warning of warnOfMessages.
func withoutRemarks(ctx context.Context) context.Context { return remark.To(ctx, func(string) {}) }
