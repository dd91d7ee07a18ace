package main

import (
	"os"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

const shopSource = `package shop

import (
	"context"
	"errors"
	"farm"
	"fmt"
)

type Cart struct{ Items []string }

type Total struct{ Count int }

func (c *Cart) Add(items ...string) []string { c.Items = append(c.Items, items...); return c.Items }
func (c *Cart) Total() Total                 { return Total{Count: len(c.Items)} }
func (c *Cart) Close()                       { farm.RemoveNamespace() }

type Code string

func (c *Cart) Echo(_ context.Context, code Code, n int64, x any) string { return fmt.Sprintf("%s %d %T", code, n, x) }

type List struct{ Items []string }

func (l *List) Add(item string) error { return errors.New("no " + item) }
func (l *List) Currency() string      { return farm.Arg("currency") }
`

func TestServiceOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := deployFolder{t, t.TempDir()}
	nodes := startFarm(t, f.dir)
	if !strings.Contains(f.expect("worker list -o {{.allows}}", 0).out, "program") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine programs")
	}
	writeTree(t, f.dir, map[string]string{"go.mod": "module app\n\ngo 1.26.0\n", "shop/shop.go": shopSource, "a": "1", "b": "2"})
	sharing := f.acceptance("deploy --ns cart-eu-* shop", "Items: Cart and List share this field", "Cart: its methods can remove their namespace")
	f.expect("deploy --ns cart-eu-*"+sharing+" shop", 0)
	f.expect("deploy --ns cart-eu-*=Kart shop", exitUsage, "it has Cart, List")
	f.expect("deploy --ns cart-eu-*=Cart --ns list-*=List --arg currency=EUR --file a --file b --slots 5 shop", 0,
		"cart-eu-* runs version 2\nlist-* runs version 2\n")
	f.expect("submit --ns cart-eu-1 --call List.Currency", exitFailed, "has no method List.Currency")
	f.expect("deploy --ns list-*=List --arg currency=EUR --file a --file b shop", exitRefused, "list-* switches together with cart-eu-*")
	f.expect("deployment rollback cart-eu-*", exitRefused, "list-* has joined the service after version 1")
	f.checkCallCommand()
	f.checkNarrowToken(nodes.Addrs()[0])
	f.checkCellWarnings()

	f.expect("call --detach --id timer --delay 1h cart-eu-1 Total", 0)
	writeTree(t, f.dir, map[string]string{"shop/shop.go": strings.Replace(shopSource, "Count int", "Count, Cents int", 1)})
	const wider = "deploy --ns cart-*=Cart --ns list-*=List --file a"
	f.expect(wider+f.acceptance(wider+" shop", "--arg currency: ", "--file b: ")+" shop", 0, "cart-* runs version 3\n",
		"takes over the deployment cart-eu-*", "Cart.Total: the method has another result", "result.Cents", "version 2: --slots\n")
	f.expect("deployment rollback list-*", 0, "list-* runs version 4 (rollback to 2)\ncart-* runs version 4\n")
	f.expect("call list-1 Currency", 0, `"EUR"`)
	f.expect("call cart-us-1 Total", 0, `{"Count":0}`)
	f.expect("task show -o {{.state}} timer", 0, "queued")
	f.expect("deployment show -o {{.type}}:{{.together}}:{{.slots}} cart-*", 0, "Cart:[list-*]:5\n")
	f.expect("deployment show cart-*", 0, "Cart.Add(items ...string) []string", "version 1, ")
	f.expect("deployment rollback --to 3 cart-*", 0, "list-* runs version 5\n")
}

func (f deployFolder) checkCallCommand() {
	for range 2 {
		f.expect(`call --id add cart-eu-1 Add 007 null "x" [1]`, 0, `["007","null","\"x\"","[1]"]`)
	}
	f.expect("call cart-eu-2,cart-eu-3 Cart.Add 1", 0, "cart-eu-3", `["1"]`)
	f.expect("call cart-eu-2 Add", 0, `["1"]`)
	f.expect("call cart-eu-1 Echo 1.10 -9007199254740993 true", 0, `"1.10 -9007199254740993 bool"`)
	f.expect("call cart-eu-1 Echo a 1 word", exitUsage, "argument 3", "text needs double quotes")
	f.expect("call cart-eu-1 Echo a null 1", exitUsage, "argument 2", "cannot be null")
	f.expect("call cart-eu-1 Echo null 1 null", 0, "null 1 ")
	f.expect("call cart-eu-1 Echo a 1,2", exitUsage, "it takes 3, and the call has 2")
	f.expect("call cart-eu-1 Add \xff", exitUsage, "UTF-8")
	f.expect("call cart-eu-1,list-1 Add tea", exitUsage, "another method in list-1")
	f.expect("call list-1 Add tea", exitFailed, "no tea")
	f.expect("call list-1 Total", exitFailed, "it has List.Add, List.Currency")
	f.expect("call nowhere Cart.Total", exitFailed, "has no deployment")
}

// checkNarrowToken calls with a token that cannot read the deployment.
func (f deployFolder) checkNarrowToken(addr string) {
	token := strings.TrimSpace(f.expect("token create --role call --ns cart-eu-9 web", 0).out)
	for line, want := range map[string]string{
		"call cart-eu-9 Add 17":            `["17"]`,
		"call --messages cart-eu-9 Add 18": "role call",
		"call list-1 Total":                "does not apply",
		"deployment show cart-eu-*":        "role call",
	} {
		cmd := farmProcess(f.Context(), f.TempDir(), strings.Fields(line)...)
		cmd.Env = append(cmd.Env, "FARM_ADDR="+addr, "FARM_TOKEN="+token)
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
			f.Errorf("%s: %s, %v; want %s", line, out, err, want)
		}
	}
	f.expect("get cart-eu-9 Items", 0, `["17"]`)
}

func (f deployFolder) checkCellWarnings() {
	f.expect("exec cart-eu-1 newest:=Items[3:]", 0, "the variable newest shares memory with the field Items")
	f.expect("call cart-eu-1 Total", exitRefused, "shares memory")
	if r := f.expect("exec cart-eu-1 newest=nil;a:=[]int{1};b:=a;Items=Items[1:]", 0); r.err != "" {
		f.Errorf("a harmless cell prints %q", r.err)
	}
	f.expect("call cart-eu-1 Total", 0, `{"Count":3}`)
	f.expect("exec cart-eu-2 Items:=len(Items)", 0, "replaced the field Items")
	f.expect("exec cart-eu-3 Cart:=1", 0, "the name of the object's type")
}
