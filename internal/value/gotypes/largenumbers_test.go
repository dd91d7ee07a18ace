package gotypes

import (
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"testing"

	"farm/internal/value/valuejson"
)

// ticket only reads its own JSON.
type ticket struct{ ID int64 }

func (k *ticket) UnmarshalJSON(j []byte) error {
	type plain ticket
	return json.Unmarshal(j, (*plain)(k))
}

// A float64 holds each of these integers exactly, but its JSON has other digits.
func TestLargeIntegersWithoutADeclaration(t *testing.T) {
	type wallet struct {
		Coins  *big.Int
		Raw    json.RawMessage
		Ticket ticket
	}
	for _, coins := range []*big.Int{new(big.Int).Lsh(big.NewInt(3), 70), big.NewInt(-1 << 62)} {
		want := wallet{Coins: coins, Raw: fmt.Appendf(nil, "[%v]", coins), Ticket: ticket{1 << 62}}
		unit, err := Plain.Encode(reflect.ValueOf(want))
		if err == nil {
			unit, _, err = Plain.Infer(unit)
		}
		var got wallet
		if err == nil {
			err = ToGo(unit, 0, &got, valuejson.MarshalOptions{})
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v and the error %v, want %v", got, err, want)
		}

		float, _ := coins.Float64()
		unit, _ = FromGo(map[string]any{"Coins": float})
		got = wallet{}
		if err := ToGo(unit, 0, &got, valuejson.MarshalOptions{}); err != nil || got.Coins.Cmp(coins) != 0 {
			t.Errorf("a stored float gives %v and the error %v, want %v", got.Coins, err, coins)
		}
	}
}
