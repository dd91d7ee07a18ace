package records

import "testing"

func TestNoColumnLendsADecimalCommaBetweenCommas(t *testing.T) {
	const row, fuel = "struct{L, P float64}{}", "l,p\n\"40,5\",3.459\n"
	for _, c := range []example{
		{text: fuel, says: `"3.459" can be 3.459 or 3459`},
		{text: "p,l\n3.459,\"40,5\"\n", says: `"3.459" can be 3.459 or 3459`},
		{text: fuel, o: ReaderOptions{Decimal: '.'}, want: `{"L":40.5,"P":3.459}`},
		{text: fuel, o: ReaderOptions{Decimal: ','}, want: `{"L":40.5,"P":3459}`},
		{text: fuel + "\"1,125\",3.5\n", o: ReaderOptions{Decimal: '.'}, want: `{"L":40.5,"P":3.459}`, says: "--decimal names the other sign"},
		{text: fuel + "\"1,125\",3.5\n", want: `{"L":40.5,"P":3.459} {"L":1.125,"P":3.5}`},
		{text: "l,p\n40.5,\"3,459\"\n", want: `{"L":40.5,"P":3459}`},
		{text: "l;p\n40,5;3.459\n", want: `{"L":40.5,"P":3459}`},
	} {
		c.name, c.typ = "t.csv", row
		c.run(t)
	}
}
