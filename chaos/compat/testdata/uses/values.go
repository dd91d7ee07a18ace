package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"farm/tasks"
)

const (
	parallelTrials = 2
	maxJSON        = 2000 // bytes; longer JSON appears as its checksum
)

// subject is a trial with the ways of methods, handlers and JSON.
type subject struct {
	*trial
	about  string
	decode func(*tasks.Info, error) (string, error) // shows the result of a task
	calls  map[string]call
}

// call is a way that leads through no variable. It returns what has arrived.
type call func(sample) (string, error)

// sample is one of the two values of a trial.
type sample struct {
	second  bool
	padding int
}

// narrow is the type of a reader that needs only one field.
type narrow struct{ Padding string }

var (
	program  *tasks.Program
	subjects []*subject
)

// addUses adds a trial. It has only the code that needs the type, because the compiler repeats it for each one.
func addUses[T any](about string, t *trial, create func(bool, int) []T, show func([]T) string) {
	addDeclared[T](add(t, create, show))
	s := &subject{trial: t, about: about}
	s.decode = func(info *tasks.Info, err error) (string, error) {
		var v []T
		if err == nil {
			err = info.Decode(&v)
		}
		return show(v), err
	}
	s.addCalls()
	s.addJSON()

	s.addHandler("handler-input", func() call {
		take := tasks.Declare[[]T, string]("take"+t.name, tasks.Task{})
		take.Handle(mux, func(_ context.Context, v []T) (string, error) { return show(v), nil })
		return func(v sample) (string, error) { return take.Call(ctx, client, create(v.second, v.padding)) }
	})
	s.addHandler("handler-result", func() call {
		give := tasks.Declare[bool, []T]("give"+t.name, tasks.Task{})
		give.Handle(mux, func(_ context.Context, second bool) ([]T, error) { return s.value(s.sample(second)).([]T), nil })
		s.calls["narrow-result"] = func(v sample) (string, error) {
			return showJSON(tasks.Declare[bool, []narrow](give.Name(), tasks.Task{}).Call(ctx, client, v.second))
		}
		return func(v sample) (string, error) {
			result, err := give.Call(ctx, client, v.second)
			return show(result), err
		}
	})
	subjects = append(subjects, s)
}

// addHandler adds a way through a handler. The declaration of a handler refuses a type with a panic.
func (s *subject) addHandler(way string, declare func() call) {
	defer func() {
		if refusal := recover(); refusal != nil {
			s.calls[way] = func(sample) (string, error) { return "", fmt.Errorf("%v", refusal) }
		}
	}()
	s.calls[way] = declare()
}

func (s *subject) sample(second bool) sample {
	if second {
		return sample{second: true}
	}
	return sample{padding: s.padding}
}

func (s *subject) value(v sample) any { return s.make(v.second, v.padding) }

func method(space, name string, args ...any) (*tasks.Info, error) {
	t := program.Method(name, args...)
	t.Namespace = space
	return client.Run(ctx, t)
}

// relay calls a method that stores nothing.
func (s *subject) relay(verb string, args ...any) (*tasks.Info, error) {
	return method("relay", "Relay."+verb+s.name, args...)
}

// text returns the result of a task as a string.
func text(info *tasks.Info, err error) (string, error) {
	var result string
	if err == nil {
		err = info.Decode(&result)
	}
	return result, err
}

// delivered waits for the message whose ID is the result of a task.
func delivered(sender *tasks.Info, err error) (*tasks.Info, error) {
	id, err := text(sender, err)
	if err != nil {
		return nil, err
	}
	return client.Wait(ctx, id)
}

func showJSON(v any, err error) (string, error) {
	if err != nil {
		return "", err
	}
	j, err := json.Marshal(v)
	if len(j) > maxJSON {
		return fmt.Sprintf("%d bytes with the checksum %x", len(j), sha256.Sum256(j)), err
	}
	return string(j), err
}

func (s *subject) addCalls() {
	inCell := func(format string, v sample) (*tasks.Info, error) {
		made := fmt.Sprintf("make%s(%v, %d)", s.name, v.second, v.padding)
		return client.Run(ctx, tasks.Task{Namespace: s.name, Source: fmt.Sprintf(format, made)})
	}
	reply := func(v sample, exact bool) (string, error) {
		info, err := s.relay("Make", v.second, v.padding)
		if err != nil {
			return "", err
		}
		read := program.Method("Relay.Read"+s.name, info.ID, exact)
		read.Namespace, read.After = "relay", []string{info.ID}
		return text(client.Run(ctx, read))
	}
	s.calls = map[string]call{
		"method-argument": func(v sample) (string, error) { return text(s.relay("Show", s.value(v))) },
		"method-result":   func(v sample) (string, error) { return s.decode(s.relay("Make", v.second, v.padding)) },
		"method-message": func(v sample) (string, error) {
			return text(delivered(s.relay("Send", "relay", "Relay.Show"+s.name, v.second, v.padding)))
		},
		"reply":       func(v sample) (string, error) { return reply(v, false) },
		"exact-reply": func(v sample) (string, error) { return reply(v, true) },
		"cell-result": func(v sample) (string, error) { return s.decode(inCell("%s", v)) },
		"subtask-input": func(v sample) (string, error) {
			task := fmt.Sprintf("farm.Task{Namespace: %q, Call: \"show%[1]s\", Inputs: []string{farm.Input(%%s)}}", s.name)
			info, err := delivered(inCell(`import "farm"; farm.Submit(`+task+")", v))
			if err != nil {
				return "", err
			}
			return showJSON(append(info.Results, info.Value), nil)
		},
	}
}

// addJSON adds the ways of scripts into a namespace.
func (s *subject) addJSON() {
	s.in["SetJSON"] = func(space string, v any) error {
		j, err := json.Marshal(v)
		if err != nil {
			return err
		}
		return client.Namespace(space).SetJSON(ctx, "x", j)
	}
	s.in["ScatterJSON"] = func(space string, v any) error {
		j, err := json.Marshal(v)
		if err != nil {
			return err
		}
		var rows []json.RawMessage
		must(0, json.Unmarshal(j, &rows))
		return client.View(space).ScatterJSON(ctx, "x", rows)
	}
}

// home is a kind of namespace, by the code that has declared the variable.
type home struct {
	name   string
	engine string
	in     []string // its ways in, besides those of clients
	out    []string // its ways out, besides those that all homes have. Each value leaves through the first one
}

var (
	cellsIn    = []string{"cell", "message", "message-renamed", "message-of-method"}
	cellsOut   = []string{"cell", "message"}
	emptyHome  = home{name: "nothing", out: []string{"Get", "message"}}
	typedHomes = []home{
		{name: "vm", engine: "vm", in: cellsIn, out: cellsOut},
		{name: "yaegi", engine: "yaegi", in: cellsIn, out: cellsOut},
		{name: "method", in: []string{"method", "argument", "message-of-method"}, out: []string{"method", "result", "message"}},
	}
)

func (s *subject) keeper(verb string) string { return "Keeper" + s.name + "." + verb }

func (s *subject) prepare(h home, space string) (err error) {
	switch {
	case h.engine != "":
		err = s.declare(space, h.engine)
	case h.name == "method":
		_, err = method(space, s.keeper("Make"), true, 0)
	}
	return err
}

func (s *subject) write(way string, h home, space string, v sample) (err error) {
	switch way {
	case "method":
		_, err = method(space, s.keeper("Make"), v.second, v.padding)
	case "argument":
		_, err = method(space, s.keeper("Take"), s.value(v))
	case "message-of-method":
		call := "Take"
		if h.engine == "" {
			call = s.keeper(call)
		}
		_, err = delivered(s.relay("Send", space, call, v.second, v.padding))
	default:
		err = s.put(way, space, h.engine, v.second, v.padding)
	}
	return err
}

func (s *subject) read(way, space string) (string, error) {
	switch way {
	case "cell":
		return cell(space, "", "show"+s.name+"(x)")
	case "message":
		source := fmt.Sprintf(`import "farm"; farm.Send(%q, "show%[1]s", x)`, s.name)
		return text(delivered(client.Run(ctx, tasks.Task{Namespace: space, Source: source})))
	case "method":
		return text(method(space, s.keeper("Show")))
	case "result":
		return s.decode(method(space, s.keeper("Get")))
	case "GatherJSON":
		return showJSON(client.View(space).GatherJSON(ctx, "x"))
	case "narrow-Get":
		var rows []narrow
		err := client.Namespace(space).Get(ctx, "x", &rows)
		return showJSON(rows, err)
	}
	v, err := s.out[way](space)
	return s.show(v), err
}

// waysIn returns the ways into a home. Those of a declared variable come last, because they can close the others.
func (s *subject) waysIn(h home) []string {
	return slices.Concat(h.in, slices.Sorted(maps.Keys(s.in)))
}

// visit stores a value in each of some ways, and reads it in two ways. The two values take turns, so a lost write shows.
func (s *subject) visit(h home, space string, ways []string, random *rand.Rand) {
	further := slices.Concat(slices.Sorted(maps.Keys(s.out)), h.out[1:], []string{"GatherJSON", "narrow-Get"})
	unprepared := s.prepare(h, space)
	for i, in := range ways {
		refusal := unprepared
		if refusal == nil {
			refusal = s.write(in, h, space, s.sample(i%2 == 1))
		}
		for _, out := range []string{h.out[0], further[random.IntN(len(further))]} {
			shown, err := "", refusal
			if err == nil {
				shown, err = s.read(out, space)
			}
			name := fmt.Sprintf("%s %s, value %d by %s into %s, read by %s", s.about, s.name, i%2+1, in, h.name, out)
			record(name, shown, err, in+" into "+h.name, out+" from "+h.name)
		}
	}
}

func (s *subject) use(random *rand.Rand) {
	record(s.about+" "+s.name+", in a cell", "declared", s.declare(s.name, "vm"))
	for _, way := range slices.Sorted(maps.Keys(s.calls)) {
		for i, second := range []bool{false, true} {
			shown, err := s.calls[way](s.sample(second))
			record(fmt.Sprintf("%s %s, value %d by %s", s.about, s.name, i+1, way), shown, err, way)
		}
	}
	// In an empty namespace the first way decides the type. In the others all ways share a namespace, which saves processes.
	for _, in := range s.waysIn(emptyHome) {
		s.visit(emptyHome, s.name+"-"+in, []string{in, in}, random)
	}
	for _, h := range typedHomes {
		s.visit(h, s.name+"-"+h.name, s.waysIn(h), random)
	}
}

func useValues() {
	var all sync.WaitGroup
	places := make(chan bool, parallelTrials)
	for i, s := range subjects {
		places <- true
		all.Go(func() {
			s.use(rand.New(rand.NewPCG(*seed, uint64(i))))
			<-places
		})
	}
	all.Wait()
}
