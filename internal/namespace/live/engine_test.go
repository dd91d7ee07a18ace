package live

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/cases"
)

// bareEngine runs cells directly on engines. Values stay in the engine and are never encoded, so
// cells can keep channels and functions. This tests the language without the codec.
type bareEngine struct {
	name string
	comp *cell.Compiler
	env  *cell.Env
	l    *instance
}

func newBare(t *testing.T, engine string) *bareEngine {
	b := &bareEngine{name: engine, comp: cell.NewCompilerFor(ns.Target(engine))}
	var err error
	if b.env, err = b.comp.Env(nil, nil, nil); err != nil {
		t.Fatal(err)
	}
	b.l = b.engine(t)
	return b
}

func (b *bareEngine) engine(t *testing.T) *instance {
	inst, err := newInstance(b.name, b.comp, LoadOptions{Stdout: io.Discard, Stderr: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(inst.eng.Close) // the process has a limited number of method entries
	return inst
}

func (b *bareEngine) run(t *testing.T, src string) (out string, err error) {
	u, err := b.comp.Compile(b.env, src)
	if err != nil {
		return "", err
	}
	replaced := map[string]reflect.Value{}
	for _, r := range u.Redeclared {
		if r.Used {
			replaced[r.Old.Name] = b.l.vars[r.Name].value
		}
	}
	if !b.l.compatible(u) { // another instance, with the same values
		old := b.l
		b.l = b.engine(t)
		if err := b.l.load(u); err != nil {
			return "", b.l.eng.TranslateError(err)
		}
		for n, s := range b.l.vars {
			if o := old.vars[n]; o != nil && o.value.Type().ConvertibleTo(s.value.Type()) {
				s.value.Set(o.value.Convert(s.value.Type()))
			}
		}
	}
	if err := b.l.load(u); err != nil {
		return "", b.l.eng.TranslateError(err)
	}
	for n, v := range replaced {
		b.l.vars[n].value.Set(v.Convert(b.l.vars[n].value.Type()))
	}
	before := map[string]reflect.Value{}
	for n, s := range b.l.vars {
		before[n] = reflect.New(s.value.Type()).Elem()
		before[n].Set(s.value)
	}
	defer func() {
		for n, v := range before {
			if err != nil {
				b.l.vars[n].value.Set(v)
			}
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if end := b.l.eng.Run(ctx, u, &ns.TaskInfo{}, nil); end.err != nil {
		return "", end.err
	}
	b.env = u.Env
	var list []any
	for _, v := range u.Out {
		list = append(list, b.l.vars[v.Name].value.Interface())
	}
	if len(list) == 1 {
		return fmt.Sprint(list[0]), nil
	}
	return fmt.Sprint(list), nil
}

func TestEngineCases(t *testing.T) {
	for _, engine := range ns.Engines() {
		t.Run(engine, func(t *testing.T) { engineCases(t, engine) })
	}
}

func engineCases(t *testing.T, engine string) {
	// If the methods of a type change, only the codec can move its values to another
	// instance.
	needCodec := map[string]bool{"method redefinition": true, "method added later": true, "type redefinition": true}
	for name := range cases.Refused {
		if strings.HasPrefix(name, "function literals") || strings.HasPrefix(name, "handled errors") { // the codec refuses them
			needCodec[name] = true
		}
	}
	// Only a Loaded can end a run that exits.
	needContext := map[string]bool{"os": true, "log": true}
	for _, c := range sampleOfCases(engine) {
		if needCodec[c.Name] || needContext[c.Name] {
			continue
		}
		t.Run(c.Name, func(t *testing.T) {
			b := newBare(t, engine)
			for i, src := range c.Cells {
				got, err := b.run(t, src)
				if wrong := compare(c.Wants(engine, i), got, err); (wrong != nil) != (cases.Wrong(engine, c.Name, i) != "") {
					t.Errorf("cell %d:\n%s\n%v; known to be wrong: %q", i, src, wrong, cases.Wrong(engine, c.Name, i))
				}
			}
		})
	}
}

func compare(want, got string, err error) error {
	if text, ok := strings.CutPrefix(want, "ERR:"); ok {
		if err == nil {
			return fmt.Errorf("no error, want %q", text)
		}
		if !strings.Contains(err.Error(), text) {
			return fmt.Errorf("error %q, want %q", err.Error(), text)
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("error %w, want %q", err, want)
	}
	if want != "" && got != want {
		return fmt.Errorf("got %q, want %q", got, want)
	}
	return nil
}
