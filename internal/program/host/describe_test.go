package host

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"farm/internal/value/schema"
)

type (
	// Bank is a receiver. Its cache has copies of another receiver.
	Bank struct {
		Log    []posting
		Terms  terms
		Extra  any
		index  *wordIndex        `farm:"-"`
		copies map[string]Client `farm:"-"`
	}
	Client    struct{ Money int }
	posting   struct{ Amount int }
	wordIndex struct{ Words []string }
	terms     interface{ Fee() int }
	flatFee   struct{ Cents int }
	order     struct{ Amount int }
	overdrawn struct{ By int }
	parser    struct{ Words chan string }
)

func (b *Bank) Book(context.Context, order, ...int)         { b.index, b.copies = nil, nil }
func (*Client) Pay()                                        {}
func (*posting) Negate()                                    {}
func (*wordIndex) Find()                                    {}
func (*flatFee) Fee() int                                   { return 0 }
func (order) Validate()                                     {}
func (*overdrawn) Error() string                            { return "" }
func (*parser) Next() (chan string, func(), *parser, error) { return nil, nil, nil, nil }

func TestDescribe(t *testing.T) {
	methodsBefore, typesBefore := methods, userTypes
	defer func() { methods, userTypes = methodsBefore, typesBefore }()
	methods = map[string]any{
		"Bank.Book": (*Bank).Book, "Client.Pay": (*Client).Pay, "posting.Negate": (*posting).Negate, "wordIndex.Find": (*wordIndex).Find,
		"flatFee.Fee": (*flatFee).Fee, "order.Validate": (*order).Validate, "overdrawn.Error": (*overdrawn).Error, "parser.Next": (*parser).Next,
	}
	userTypes = []reflect.Type{reflect.TypeFor[flatFee](), reflect.TypeFor[Client]()}
	d := Describe()

	roles := map[string]string{}
	for _, s := range d.Structs {
		switch {
		case s.Obstacle != "":
			roles[s.Name] = s.Obstacle
		case s.Fields == 0:
			roles[s.Name] = "stateless"
		case s.Nested:
			roles[s.Name] = "nested"
		default:
			roles[s.Name] = "receiver"
		}
	}
	want := map[string]string{
		"Bank": "receiver", "Client": "receiver", "posting": "nested", "wordIndex": "nested", "flatFee": "nested",
		"order": "stateless", "overdrawn": "stateless", "parser": "parser.Words is a channel",
	}
	if !reflect.DeepEqual(roles, want) {
		t.Errorf("the structs have the roles %q, want %q", roles, want)
	}

	texts := func(refs []schema.Ref) (list []string) {
		for _, r := range refs {
			list = append(list, d.Types[r].Text)
		}
		return list
	}
	bank := d.Structs[0]
	if got := texts(bank.Methods[0].Params); !slices.Equal(got, []string{"host.order", "[]int"}) {
		t.Errorf("Book has the parameters %q", got)
	}
	next := d.Structs[slices.IndexFunc(d.Structs, func(s schema.Struct) bool { return s.Name == "parser" })].Methods[0]
	if got := texts(next.Results); len(got) != 3 || got[2] != "*host.parser" {
		t.Errorf("Next has the results %q", got)
	}
	fields := d.Types[bank.Fields].Fields
	if got := texts(d.Types[fields[1].Type].Holds); !slices.Equal(got, []string{"*host.flatFee"}) {
		t.Errorf("Terms can hold %q", got)
	}
	if got := texts(d.Types[fields[2].Type].Holds); !slices.Contains(got, "host.Client") {
		t.Errorf("Extra cannot hold a Client, only %q", got)
	}
}
