package present

import (
	"cmp"
	"encoding/json"
	"strings"
)

// Limits of an Output.
const (
	MaxTextBytes   = 64 << 10 // bytes of Text
	MaxHTMLBytes   = 2 << 20  // bytes of HTML; only cells that are full of escapes come close
	MaxImageBytes  = 16 << 20 // bytes of Image
	MaxPictureSide = 1600     // pixels; a larger image is reduced

	maxLineBytes = 8 << 10 // bytes of Text for a value without a table
)

// Value is the result of a task or a variable, with the fields that a client receives.
type Value struct {
	JSON    json.RawMessage
	Type    string // Go type; "(int, error)" for several values
	Shown   string // the value for people, if JSON hides a part of it; it ends with "…" if it was cut
	Missing string // the reason why JSON is empty
}

// forPeople returns the form of the value that shows the most, and reports whether its end is
// missing.
func (v Value) forPeople() (data []byte, cut bool) {
	if v.Shown == "" {
		return v.JSON, false
	}
	text, cut := strings.CutSuffix(v.Shown, cutMark)
	return []byte(text), cut
}

func (v Value) isTuple() bool { return strings.HasPrefix(v.Type, "(") }

// Output is a value as plain text, and in at most one richer form.
type Output struct {
	Text      string
	HTML      string // a table
	Image     []byte // a picture
	ImageType string // media type of Image
}

// Render returns a value in the forms that suit it. Lists of structs, matrices and maps are tables,
// and images are pictures. The Output is empty if there is no value.
func Render(v Value) Output {
	if v.Missing != "" {
		text := Line(v, maxLineBytes) + "\nThe value is not complete: " + oneLine(Clip(v.Missing, maxLineBytes/2))
		return Output{Text: strings.TrimPrefix(text, "\n")} // the first line can be empty
	}
	if p := PictureOf(v); p != nil {
		return pictureOutput(p)
	}
	if e := excerptOf(v); e != nil {
		return Output{Text: Clip(e.text(), MaxTextBytes-len(cutMark)), HTML: e.html()}
	}
	if data, cut := v.forPeople(); v.Shown != "" && isString(data) && !cut { // the text of a method String
		return Output{Text: cmp.Or(Clip(Visible(unquote(data, maxLineBytes)), maxLineBytes), `""`)}
	}
	return Output{Text: Line(v, maxLineBytes)}
}

func pictureOutput(p *Picture) Output {
	if p.image != nil {
		p.reduce(MaxPictureSide)
	}
	switch file, err := p.File(); {
	case err != nil:
		return Output{Text: p.description() + "; it cannot be shown: " + err.Error()}
	case len(file) > MaxImageBytes:
		return Output{Text: p.description() + "; it is not shown, because the limit is " + Plural(MaxImageBytes, "byte")}
	default:
		return Output{Text: p.description(), Image: file, ImageType: p.MediaType}
	}
}
