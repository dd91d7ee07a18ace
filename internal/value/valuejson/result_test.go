package valuejson_test

import (
	"errors"
	"math/big"
	"testing"

	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

func TestResultsHideNoLoss(t *testing.T) {
	type result struct {
		Err  error
		N    big.Int
		Text string
	}
	for text, want := range map[string]string{"ü": `{"Err":"gone","N":7,"Text":"ü"}`, "\xfc": ""} {
		v := result{errors.New("gone"), *big.NewInt(7), text}
		if j, err := valuejson.MarshalResult(v, 1<<10); string(j) != want {
			t.Errorf("%q: %s, %v", text, j, err)
		}
		unit, _ := gotypes.FromGo(v)
		if j, err := valuejson.Marshal(unit, 0, valuejson.MarshalOptions{Result: true}); string(j) != want {
			t.Errorf("%q, encoded: %s, %v", text, j, err)
		}
	}
}
