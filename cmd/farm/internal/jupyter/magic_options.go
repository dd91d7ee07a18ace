package jupyter

import (
	"flag"

	"farm/cmd/farm/internal/view/datafile"
)

// magicOptions are the options that a line such as "%plot --bins 5 hist x" sets.
type magicOptions struct {
	data             datafile.Settings // of %load
	rowPerKey, lossy bool              // of %save
	rawCSV, pages    bool              // of %save and %gather
	from             string            // of %save
	out              string            // of %gather
	title            string            // of %plot
	bins             int               // of %plot
	onceID           string            // of %scatter and %push
	earlier          earlierJobs       // of %map
	px               pxOptions
}

// The flags have no usage texts, because the table in magics describes them.

func loadFlags(f *flag.FlagSet, o *magicOptions) {
	f.StringVar(&o.data.Format, "format", "", "")
	f.StringVar(&o.data.Sheet, "sheet", "", "")
	f.StringVar(&o.data.Encoding, "encoding", "", "")
	f.StringVar(&o.data.Separator, "separator", "", "")
	f.StringVar(&o.data.Decimal, "decimal", "", "")
	f.StringVar(&o.data.Dates, "dates", "", "")
	f.StringVar(&o.data.DurationUnit, "duration-unit", "", "")
	f.StringVar(&o.data.Header, "header", "", "")
	f.BoolVar(&o.data.NoQuotes, "no-quotes", false, "")
	f.BoolVar(&o.data.KeepSpaces, "keep-spaces", false, "")
	f.BoolVar(&o.data.Strict, "strict", false, "")
	f.Func("missing", "", func(text string) error {
		o.data.Missing = append(o.data.Missing, text)
		return nil
	})
	f.Func("zero", "", func(names string) error {
		o.data.Zero = append(o.data.Zero, names)
		return nil
	})
	f.Func("rows", "", func(rule string) error {
		o.data.Rows = append(o.data.Rows, rule)
		return nil
	})
}

func saveFlags(f *flag.FlagSet, o *magicOptions) {
	f.BoolVar(&o.rawCSV, "raw-csv", false, "")
	f.BoolVar(&o.rowPerKey, "row-per-key", false, "")
	f.BoolVar(&o.lossy, "lossy", false, "")
	f.BoolVar(&o.pages, "pages", false, "")
	f.StringVar(&o.from, "from", "", "")
}

func gatherFlags(f *flag.FlagSet, o *magicOptions) {
	f.BoolVar(&o.rawCSV, "raw-csv", false, "")
	f.BoolVar(&o.pages, "pages", false, "")
	f.StringVar(&o.out, "out", "", "")
}

func plotFlags(f *flag.FlagSet, o *magicOptions) {
	f.StringVar(&o.title, "title", "", "")
	f.IntVar(&o.bins, "bins", 0, "")
}
