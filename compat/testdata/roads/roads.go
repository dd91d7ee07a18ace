// Roads sends generated values through each pair of a way into a namespace and a way out of it, and prints the
// differences. TestValueRoads adds the file with the cases. Without declared.go, a released library compiles it too.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"

	"farm/tasks"
)

// trial is a slice type with two values. Cells and this program compile the same source for it.
type trial struct {
	name    string // the source declares the type NAME, and the functions makeNAME and showNAME
	source  string
	padding int      // bytes that the first value has besides its generated content
	targets []string // engines of namespaces that declare the variable; "" for a namespace that does not
	make    func(second bool, padding int) any
	show    func(any) string // returns all details of a value
	in      map[string]func(space string, v any) error
	out     map[string]func(space string) (any, error)
}

var (
	ctx     = context.Background()
	client  *tasks.Client
	trials  []*trial
	pending = make(chan func(*tasks.Tx) error, 1) // work for the handler
)

func update(fn func(*tasks.Tx) error) error { return client.Update(ctx, fn) }

func inHandler(fn func(*tasks.Tx) error) error {
	pending <- fn
	_, err := client.Run(ctx, tasks.Task{Handler: "transact"})
	return err
}

var transactions = map[string]func(func(*tasks.Tx) error) error{"client": update, "handler": inHandler}

// add adds a trial with the ways that need no declaration.
func add[T any](t *trial, create func(bool, int) []T, show func([]T) string) *trial {
	t.make = func(second bool, padding int) any { return create(second, padding) }
	t.show = func(v any) string { return show(v.([]T)) }
	t.in = map[string]func(string, any) error{
		"Set":     func(space string, v any) error { return client.Namespace(space).Set(ctx, "x", v) },
		"Push":    func(space string, v any) error { return client.View(space, space+"-too").Push(ctx, "x", v) },
		"Scatter": func(space string, v any) error { return tasks.Scatter(ctx, client.View(space), "x", v.([]T)) },
	}
	into := func(read func(to any) error) (any, error) {
		to := reflect.New(reflect.TypeFor[[]T]())
		err := read(to.Interface())
		return to.Elem().Interface(), err
	}
	t.out = map[string]func(string) (any, error){
		"Get": func(space string) (any, error) {
			return into(func(to any) error { return client.Namespace(space).Get(ctx, "x", to) })
		},
		"Pull": func(space string) (any, error) {
			all, err := tasks.Pull[[]T](ctx, client.View(space), "x")
			return slices.Concat(all...), err
		},
		"Gather": func(space string) (any, error) { return tasks.Gather[T](ctx, client.View(space), "x") },
	}
	for name, transact := range transactions {
		t.in["Tx-"+name] = func(space string, v any) error {
			return transact(func(tx *tasks.Tx) error { return tx.Namespace(space).Set("x", v) })
		}
		t.out["Tx-"+name] = func(space string) (any, error) {
			return into(func(to any) error {
				return transact(func(tx *tasks.Tx) error { return tx.Namespace(space).Get("x", to) })
			})
		}
	}
	trials = append(trials, t)
	return t
}

func cell(space, engine, source string) (text string, err error) {
	info, err := client.Run(ctx, tasks.Task{Namespace: space, Engine: engine, Source: source})
	if err == nil && len(info.Value) > 0 {
		err = json.Unmarshal(info.Value, &text)
	}
	return text, err
}

// send lets a cell send a value to the function Take, and waits for that call.
func send(from, engine, before, to, argument string) error {
	id, err := cell(from, engine, fmt.Sprintf("import \"farm\"\n%s\nfarm.Send(%q, \"Take\", %s)", before, to, argument))
	if err == nil {
		_, err = client.Wait(ctx, id)
	}
	return err
}

func (t *trial) declare(space, engine string) error {
	_, err := cell(space, engine, fmt.Sprintf("%s\nvar x []%[2]s\nfunc Take(v []%[2]s) { x = v }", t.source, t.name))
	return err
}

// put sets the variable in one way. The ways of cells are not in t.in.
func (t *trial) put(way, space, engine string, second bool, padding int) error {
	made := fmt.Sprintf("make%s(%v, %d)", t.name, second, padding)
	switch way {
	case "cell":
		_, err := cell(space, engine, "x = "+made)
		return err
	case "message":
		return send("", engine, t.source, space, made)
	case "message-renamed":
		rename := strings.NewReplacer(t.name, "Other")
		return send("", "vm", rename.Replace(t.source), space, rename.Replace(made))
	}
	return t.in[way](space, t.make(second, padding))
}

// readAll returns what each way out shows of the variable.
func (t *trial) readAll(space, engine string, typed bool) map[string]string {
	shown := map[string]string{}
	note := func(way, text string, err error) {
		shown[way] = text
		if err != nil {
			shown[way] = "error: " + err.Error()
		}
	}
	for way, read := range t.out {
		v, err := read(space)
		note(way, t.show(v), err)
	}
	compute := "show" + t.name + "(x)"
	if typed {
		source := compute
		if engine == "" {
			source = t.source + "\n" + compute
		}
		text, err := cell(space, engine, source)
		note("cell", text, err)
	}
	text, err := "", send(space, engine, "", t.name, "x")
	if err == nil {
		text, err = cell(t.name, "", compute)
	}
	note("message", text, err)
	return shown
}

func (t *trial) run(way, engine string) (pairs int, err error) {
	space := strings.Join([]string{t.name, engine, way}, "-")
	if engine != "" {
		if err := t.declare(space, engine); err != nil {
			return 0, err
		}
	}
	for i, padding := range []int{t.padding, 0} {
		if strings.Contains(way, "Tx") {
			padding = min(padding, tasks.MaxTxBytes-16<<10)
		}
		if err := t.put(way, space, engine, i == 1, padding); err != nil {
			return pairs, err
		}
		want := t.show(t.make(i == 1, padding))
		for out, got := range t.readAll(space, engine, engine != "" || strings.HasPrefix(way, "Var")) {
			pairs++
			if got != want {
				fmt.Printf("%s, value %d, read by %s:\n got %s\nwant %s\n", space, i+1, out, got, want)
			}
		}
	}
	return pairs, nil
}

func main() {
	var err error
	if client, err = tasks.Dial(ctx, strings.Split(os.Getenv("FARM_ADDR"), ",")...); err != nil {
		log.Fatal(err)
	}
	mux := tasks.NewMux()
	tasks.Handle(mux, "transact", func(ctx context.Context, _ any) (any, error) {
		return nil, (<-pending)(tasks.FromContext(ctx).Tx(ctx))
	})
	go func() { log.Fatal(client.Serve(ctx, mux, tasks.WorkerOptions{})) }()
	total := 0
	for _, t := range trials {
		if err := t.declare(t.name, "vm"); err != nil {
			log.Fatal(err)
		}
		for _, engine := range t.targets {
			ways := slices.Sorted(maps.Keys(t.in))
			if engine != "" {
				ways = append(ways, "cell", "message", "message-renamed")
			}
			for _, way := range ways {
				pairs, err := t.run(way, engine)
				if err != nil {
					fmt.Printf("%s, %s, %s: %v\n", t.name, engine, way, err)
				}
				total += pairs
			}
		}
	}
	fmt.Println("compared", total)
}
