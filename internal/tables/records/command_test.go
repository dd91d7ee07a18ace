package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"
)

func (c command) Check(record json.RawMessage) error {
	for _, name := range c {
		if !c.IsFailing(record) && !bytes.Contains(record, []byte(strconv.Quote(name))) {
			return errors.New("no " + name)
		}
	}
	return nil
}

func (command) FailingInput(cause string) json.RawMessage {
	return json.RawMessage(`{"fails":` + strings.Fields(cause)[1] + `}`)
}

func (command) IsFailing(record json.RawMessage) bool {
	return bytes.HasPrefix(record, []byte(`{"fails"`))
}

func TestRecordsThatDoNotFitACommand(t *testing.T) {
	failing := ReaderOptions{Command: command{"b"}, FailsUnfit: true}
	skipping := ReaderOptions{Command: command{"b"}, Rows: rules(t, "unfit=skip")}
	const failed = "failed input"
	for _, c := range []example{
		{name: "t.csv", text: "a,b\n1\n2,3\n4,5,6\n", o: failing, want: `{"fails":2} {"a":"2","b":"3"} {"fails":4}`, says: failed},
		{name: "t.jsonl", text: "{}\nnull\n{\"b\":1}\n{\"b\n", o: failing, want: `{"fails":1} {"fails":2} {"b":1} {"fails":4}`, says: failed},
		{name: "t.jsonl", text: "{}\n{\"b\":1}\n{}\n", o: skipping, want: `{"b":1}`, says: "left out 2"},
		{name: "t.jsonl", text: "{\"c\":1}\nnull\n{\"c\":2}\n", o: failing, says: "line 1 gives no command line"},
	} {
		c.run(t)
	}
}

func TestLinesThatAreNoJSON(t *testing.T) {
	skipping := ReaderOptions{Rows: rules(t, "unfit=skip")}
	for _, c := range []example{
		{name: "t.jsonl", text: "1\nx\n3\n", want: "1", says: "--rows unfit=skip"},
		{name: "t.jsonl", text: "oops\n{\"a\":\n{\"a\":\"x\n{\"a\":\"NaN\"}\n1 2\n\n3\n[4,", o: skipping, want: `{"a":"NaN"} 3`, says: "left out 5"},
		{name: "t.jsonl", text: "0\n[1,\n2\n3\n", o: skipping, want: "0 2 3", says: "left out 1"},
		{name: "-", text: "1\n2x\n3\n", typ: "int(0)", o: ReaderOptions{FailsUnfit: true}, want: `1 "line 2 is not JSON: \"x\" follows a value; --format text reads lines of text" 3`, says: "failed input"},
		// The lines of an indented value are no records.
		{name: "t.jsonl", text: "{\n\"a\": [x,\n2\n]}\n", o: skipping, says: "is not JSON"},
		{name: "-", text: "{\"a\":\n1}\n{\"a\": [x,\n2\n]}\n", o: skipping, want: `{"a":1}`, says: "is not JSON"},
	} {
		c.run(t)
	}
}
