package datafile

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/codecs"
	"farm/internal/tables/records"
)

// Settings describe data files in the words of the user. docs/tables.md explains them. With the
// zero value, a Reader detects everything.
type Settings struct {
	Format       string
	Sheet        string
	Encoding     string
	Separator    string // one character, or "tab"
	Decimal      string // "." or ","
	Dates        string // "day-first" or "month-first"
	DurationUnit string // such as "s"
	Header       string // the number of a line, or "none"
	Missing      []string
	Zero         []string // names of fields
	Rows         []string // such as "totals=skip"
	NoQuotes     bool
	KeepSpaces   bool
	Preview      bool
	Strict       bool
}

// Configure checks the settings and applies them. Its errors begin with verb, which is the name of
// the command, or of the magic in a notebook.
func (r *Reader) Configure(verb string, settings Settings) error {
	r.Sources, r.Codecs = dataSources, codecs.All{}
	r.Format = records.Format(settings.Format)
	r.Encoding, r.Sheet, r.Missing = settings.Encoding, settings.Sheet, settings.Missing
	r.NoQuotes, r.KeepSpaces = settings.NoQuotes, settings.KeepSpaces
	r.Preview, r.Strict = settings.Preview, settings.Strict
	if r.Format != records.Auto && !slices.Contains(records.Formats(), settings.Format) {
		return usage.Errorf("%s: --format %q is not one of %s", verb, r.Format, strings.Join(records.Formats(), ", "))
	}
	if err := codecs.CheckEncoding(r.Encoding); err != nil {
		return usage.Errorf("%s: %v", verb, err)
	}
	if text := settings.Separator; text != "" {
		if text == "tab" || text == `\t` {
			text = "\t"
		}
		const forbidden = "\"\r\n\x00\uFFFD" // the last one stands for invalid UTF-8
		separator, size := utf8.DecodeRuneInString(text)
		if size != len(text) || strings.ContainsRune(forbidden, separator) {
			return usage.Errorf("%s: --separator %q is neither a single character nor tab", verb, text)
		}
		r.Separator = separator
	}
	if text := settings.Decimal; text != "" {
		if text != "." && text != "," {
			return usage.Errorf("%s: --decimal %q is neither . nor ,", verb, text)
		}
		r.Decimal = rune(text[0])
	}
	var err error
	if r.Dates, err = records.ParseDateOrder(settings.Dates); err != nil {
		return usage.Errorf("%s: %v", verb, err)
	}
	r.Zero = settings.Zero
	if r.Rows, err = records.ParseRowRules(settings.Rows); err != nil {
		return usage.Errorf("%s: %v", verb, err)
	}
	if r.DurationUnit, err = records.ParseDurationUnit(settings.DurationUnit); err != nil {
		return usage.Errorf("%s: %v", verb, err)
	}
	if text := settings.Header; text == "none" {
		r.Header = records.NoHeader
	} else if text != "" {
		line, err := strconv.Atoi(text)
		if err != nil || line < 1 {
			return usage.Errorf("%s: --header %q is neither the number of a line nor none", verb, text)
		}
		r.Header = line
	}
	return nil
}
