package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"reflect"
	"strings"
	"sync"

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
	mux     = tasks.NewMux()
	pending sync.Map // work for the handler, by the ID of its task
)

func update(fn func(*tasks.Tx) error) error { return client.Update(ctx, fn) }

func inHandler(fn func(*tasks.Tx) error) error {
	id := tasks.NewID()
	pending.Store(id, fn)
	defer pending.Delete(id)
	_, err := client.Run(ctx, tasks.Task{ID: id, Handler: "transact"})
	return err
}

var transactions = map[string]func(func(*tasks.Tx) error) error{"client": update, "handler": inHandler}

// add adds a trial with the ways that need no declaration.
func add[T any](t *trial, create func(bool, int) []T, show func([]T) string) *trial {
	t.make = func(second bool, padding int) any { return create(second, padding) }
	t.show = func(v any) string { return show(v.([]T)) }
	t.in = map[string]func(string, any) error{
		"Set": func(space string, v any) error { return client.Namespace(space).Set(ctx, "x", v) },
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

// connect sets client, and serves the handlers of mux.
func connect() {
	var err error
	if client, err = tasks.Dial(ctx, strings.Split(os.Getenv("FARM_ADDR"), ",")...); err != nil {
		log.Fatal(err)
	}
	tasks.Declare[any, any]("transact", tasks.Task{}).Handle(mux, func(ctx context.Context, _ any) (any, error) {
		attempt := tasks.FromContext(ctx)
		fn, _ := pending.Load(attempt.Task)
		return nil, fn.(func(*tasks.Tx) error)(attempt.Tx(ctx))
	})
	go func() { log.Fatal(client.Serve(ctx, mux, tasks.WorkerOptions{})) }()
}
