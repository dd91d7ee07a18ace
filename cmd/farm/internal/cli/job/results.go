package job

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/namespace/jobcode"
	"farm/internal/tables/records"
	"farm/internal/tables/tablefile"
	"farm/tasks"
)

// outOptions say where the results of a job go.
type outOptions struct {
	out       string // path; "" and "-" are standard output
	rawCSV    bool
	json      bool // the user has asked for JSON
	display   display
	signature *types.Signature // of the function; nil if there is none, or if its types are unknown

	withInputs   bool
	getsProducts bool       // the function gets the results of earlier jobs, so its parameters do not describe the inputs
	parameters   []string   // names of the function's parameters, if it has several
	rows         *wholeRows // nil unless the inputs of such a function can have further columns
	outDir       string     // folder for the files that the inputs create; "" if they are not written
	mayBeJoined  bool       // the job is a program, whose calls can submit further tasks
	wantsNoFiles bool       // --keep-files=false, so discarded files need no warning
	stderr       bool       // print the standard error of each task
}

// resultOptions returns what the outcomes must have for o.
func (o *outOptions) resultOptions() tasks.ResultOptions {
	return tasks.ResultOptions{OutDir: o.outDir, Joined: true, Stderr: o.stderr}
}

// flags returns the flags that fill o.
func (o *outOptions) flags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "out", Usage: "write results to `FILE`, as a table if it ends in .csv, .tsv, .xlsx or .parquet (default: standard output)", Destination: &o.out},
		&cli.BoolFlag{Name: "raw-csv", Usage: "write texts to a .csv or .tsv file unchanged, even if a spreadsheet would evaluate them as formulas", Destination: &o.rawCSV},
		&cli.BoolFlag{Name: "with-inputs", Usage: "write each input and its error beside the result: as an object with the keys input, result and error, or as further columns of a table", Destination: &o.withInputs},
		work.OutDirFlag(&o.outDir),
		work.OverwriteFlag(),
	}
}

// asText reports whether the results are plain text in an output of a format.
func (o *outOptions) asText(f records.Format) bool {
	return o.display.text != nil && !o.json && !o.withInputs && (f == records.Auto || f == records.Text)
}

// resultFile receives the outcomes of a job.
type resultFile struct {
	outOptions
	io     *console.Streams
	format records.Format
	plain  bool      // the display writes the results as text
	to     io.Writer // receives the results: the table, or the file
	line   []byte    // buffer for one result

	lines *lineBuffer // buffers standard output; can be nil

	file   *tablefile.Output // nil if the results go to standard output or nowhere
	table  *records.Table    // nil if the results are lines
	beside *records.Beside   // with --with-inputs: collects the rows of the table until the end
	zeros  *records.Zeros    // nil if the results are lines
	schema *records.Schema   // of the results in a table; can be nil

	sideEvents sideOutcomes

	missedFile   bool               // an input has failed for lack of a file
	firstFailure *tasks.InputResult // nil unless an input has failed
	cancelled    int                // inputs without a result that were cancelled, and have not failed
	skipped      int                // the same for skipped inputs
	// empty counts the results that are {}. filled counts all other results except null and "".
	empty, filled int
}

// noResults returns a file that drops the results.
func (a *actions) noResults(o outOptions) *resultFile {
	o.withInputs = false
	return &resultFile{outOptions: o, io: a.io, to: io.Discard}
}

// openResults opens the file for the results of a map. total is their number, or 0 if it is
// unknown. It refuses a name whose format farm cannot write.
func (a *actions) openResults(o outOptions, total int64) (*resultFile, error) {
	r := &resultFile{outOptions: o, io: a.io}
	if o.out == "" || o.out == "-" {
		r.to, r.plain = a.io.JSONOut(), o.asText(records.Auto)
		if r.plain {
			r.to = a.io.TextOut()
		} else if !a.io.OutTerm && o.display.each == nil {
			// Buffer only here: a terminal, or a hook that also prints, needs each line at once.
			r.lines = newLineBuffer(r.to)
			r.to = r.lines
		}
		return r, nil
	}
	output, err := a.outputOf(o.out)
	if err != nil {
		return nil, usage.Errorf("--out %s: %v", o.out, err)
	}
	r.format = output.Format
	if r.format == records.XLSX {
		if err := tablefile.CheckSheetRows(total); err != nil {
			return nil, fmt.Errorf("--out %s: %w", o.out, refusedIfLimit(err))
		}
	}
	if r.file, err = tablefile.CreateOutput(o.out, output); err != nil {
		return nil, usage.Errorf("%v", err)
	}
	r.to, r.plain = r.file, o.asText(r.format)
	if output.IsTable() && a.io.Template == nil { // a template produces the rows itself
		if err := r.openTable(); err != nil {
			r.discard()
			return nil, refusedIfLimit(err)
		}
	}
	return r, nil
}

// openTable makes r collect the results as rows, whose columns have the declared types.
func (r *resultFile) openTable() (err error) {
	var input *records.Schema
	result := r.display.cellSchema
	if r.signature != nil {
		result = records.ResultSchema(r.signature)
	}
	if r.signature != nil && !r.getsProducts {
		input = records.InputSchema(r.signature)
	}
	r.zeros, r.schema = records.NewZeros(r.format), result
	if r.withInputs {
		if r.beside, err = records.NewBeside(); err != nil {
			return err
		}
		return r.beside.Declare(input, result, r.format)
	}
	if r.table, err = records.NewTable(); err != nil {
		return err
	}
	r.to = r.table
	return r.table.Declare(result, r.format)
}

// outputOf returns the format that the name of a file stands for, or an error if the command cannot
// write that format. A template (-o) can produce any text format, but no binary one.
func (a *actions) outputOf(path string) (records.Output, error) {
	o, err := records.OutputOf(path)
	switch {
	case err != nil:
		return o, err
	case a.io.Template == nil && o.Markup != "":
		return o, fmt.Errorf("farm does not write %s files; use .jsonl, .csv, .xlsx or .parquet", o.Markup)
	case a.io.Template != nil && (o.Format == records.XLSX || o.Format == records.Parquet):
		return o, fmt.Errorf("-o produces text, and not the format %s; remove -o, or use .txt", o.Format)
	}
	return o, nil
}

// count records whether a result is empty.
func (r *resultFile) count(value json.RawMessage) {
	switch string(value) {
	case "{}":
		r.empty++
	case "null", `""`:
	default:
		r.filled++
	}
}

// commit completes the file with the results of a job. It then replaces the old file.
func (r *resultFile) commit(job string) error {
	if r.empty > 0 && r.filled == 0 {
		r.io.Message("every result is empty ({}); if they are structs, export their fields: %s", jobcode.ExportAdvice)
	}
	if r.file == nil {
		return nil
	}
	notes, err := r.writeTable()
	if err == nil {
		err = r.file.Finish()
	}
	if err != nil {
		return fmt.Errorf("write %s: %w; \"farm job results --out FILE %s\" writes the results again", r.out, refusedIfLimit(err), job)
	}
	if err := r.file.Commit(); err != nil {
		return err
	}
	for _, note := range notes {
		r.io.Message("%s: %s", r.out, note)
	}
	r.tellRenamed()
	return nil
}

// tellRenamed names the columns of results whose own names belong to other columns.
func (r *resultFile) tellRenamed() {
	if r.beside == nil || len(r.beside.Renamed) == 0 {
		return
	}
	var list []string
	for _, c := range r.beside.Renamed {
		list = append(list, fmt.Sprintf("%q is in the column %q", c.From, c.To))
	}
	r.io.Message("%s: other columns have the names of results, so the result %s", r.out, strings.Join(list, ", "))
}

// writeTable writes the table, if there is one. The notes tell the user about values that it
// changed.
func (r *resultFile) writeTable() (notes []string, err error) {
	if r.beside != nil {
		if r.table, err = r.beside.Table(); err != nil {
			return nil, err
		}
	}
	if r.table == nil {
		return nil, nil
	}
	notes, err = r.file.WriteTable(r.table, r.rawCSV)
	return append(notes, r.zeros.Notes()...), err
}

// discard releases the file. Before commit it leaves the old file unchanged.
func (r *resultFile) discard() {
	if r.table != nil {
		_ = r.table.Close() // nobody needs the rows
	}
	if r.beside != nil {
		_ = r.beside.Close()
	}
	if r.file != nil {
		r.file.Discard()
	}
}

// refusedIfLimit gives the limit of a file format the exit code of other limits.
func refusedIfLimit(err error) error {
	if errors.Is(err, records.ErrLimit) {
		return formatLimitError{err}
	}
	return err
}

// formatLimitError is a records.ErrLimit that also counts as tasks.ErrLimit.
type formatLimitError struct{ error }

func (e formatLimitError) Unwrap() []error { return []error{e.error, tasks.ErrLimit} }
