package plainjson

import (
	"reflect"
	"testing"
)

func TestUnmarshalTakesBothKeysOfAField(t *testing.T) {
	type Sale struct {
		Amount float64 `json:"Amount (€)"`
		Note   string
	}
	type book struct {
		Sale
		ByName map[string][]*Sale
		Next   *book
		Any    any
	}
	want := book{Sale: Sale{1, `"Amount"`}, ByName: map[string][]*Sale{"Amount": {nil, {Amount: 2}}}, Next: &book{Sale: Sale{Amount: 3}},
		Any: map[string]any{"Amount": 4.0}}
	ofGo, _ := Marshal(want)
	const ofFarm = `{"Amount":1, "Note":"\"Amount\"", "x":[{}], "ByName":{"Amount":[null, { "amount" :2}]}, "Next":{"\u0041mount":3}, "Any":{"Amount":4}}`
	for _, j := range []string{ofFarm, string(ofGo)} {
		var got book
		if err := Unmarshal([]byte(j), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s gives %+v, %v", j, got, err)
		}
		for end := range len(j) {
			if Unmarshal([]byte(j[:end]), new(book)) == nil {
				t.Errorf("%s is no error", j[:end])
			}
		}
	}
}
