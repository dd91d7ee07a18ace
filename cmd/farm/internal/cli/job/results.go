package job

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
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

// This file opens and completes the destination of a job's results. A command calls openResults,
// then addAll (see outcomes.go) and commit, and always discard. The rows of a table are collected
// until commit.

// outOptions say where the results of a job go.
type outOptions struct {
	out     string // path; "" and "-" are standard output
	rawCSV  bool
	json    bool // the user has asked for JSON
	display display
	columns records.Schemas // the declared types of the inputs and results, as far as they are known

	withInputs         bool
	getsProducts       bool       // the function gets the results of earlier jobs, so its parameters do not describe the inputs
	parameters         []string   // names of the function's parameters, if it has several
	rows               *wholeRows // nil unless the inputs of such a function can have further columns
	outDir             string     // folder for the files that the inputs create; "" if they are not written
	mayHaveJoinedTasks bool       // the job is a program, whose calls can submit further tasks
	wantsNoFiles       bool       // --keep-files=false, so discarded files need no warning
	stderr             bool       // print the standard error of each task
}

// resultOptions returns the options with which package tasks must read the results.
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

// asText reports whether the results are written as plain text to an output with the format f.
func (o *outOptions) asText(f records.Format) bool {
	return o.display.text != nil && !o.json && !o.withInputs && (f == records.Auto || f == records.Text)
}

// resultFile receives the outcomes of a job.
type resultFile struct {
	outOptions
	io        *console.Streams
	format    records.Format
	plainText bool      // the display writes the results as text
	writer    io.Writer // receives the results: the table, or the file
	line      []byte    // buffer for results
	batchErr  error     // of addBatch

	stdoutBuffer *lineBuffer // buffers standard output; can be nil

	file            *tablefile.Output    // nil if the results go to standard output or nowhere
	table           *records.Table       // nil if the results are lines
	withInputsTable *records.ResultTable // with --with-inputs: collects the rows of the table until the end
	zeros           *records.Zeros       // restores the zeros that omitempty has dropped; nil without a table
	schema          *records.Schema      // of the results in a table; can be nil

	sideEvents sideEvents

	missedFile   bool               // an input has failed for lack of a file
	firstFailure *tasks.InputResult // nil unless an input has failed
	cancelled    int                // inputs without a result that were cancelled, and have not failed
	skipped      int                // the same for skipped inputs
	// emptyResults counts the results that are {}, and filledResults all others except null and "".
	emptyResults, filledResults int
}

// noResults returns a file that drops the results.
func (a *actions) noResults(opts outOptions) *resultFile {
	opts.withInputs = false
	return &resultFile{outOptions: opts, io: a.io, writer: io.Discard}
}

// openResults opens the file for the results of a map. total is their number, or 0 if it is
// unknown. It refuses a name whose format farm cannot write.
func (a *actions) openResults(opts outOptions, total int64) (*resultFile, error) {
	r := &resultFile{outOptions: opts, io: a.io}
	if opts.out == "" || opts.out == "-" {
		r.writer = a.io.JSONOut()
		r.plainText = opts.asText(records.Auto)
		if r.plainText {
			r.writer = a.io.TextOut()
		} else if !a.io.OutTerm && opts.display.afterSuccess == nil {
			// Buffer only here: a terminal, or a hook that also prints, needs each line at once.
			r.stdoutBuffer = newLineBuffer(r.writer)
			r.writer = r.stdoutBuffer
		}
		return r, nil
	}
	output, err := a.outputOf(opts.out)
	if err != nil {
		return nil, usage.Errorf("--out %s: %v", opts.out, err)
	}
	r.format = output.Format
	if r.format == records.XLSX {
		if err := tablefile.CheckSheetRows(total); err != nil {
			return nil, fmt.Errorf("--out %s: %w", opts.out, asLimitError(err))
		}
	}
	if r.file, err = tablefile.CreateOutput(opts.out, output); err != nil {
		return nil, usage.Errorf("%v", err)
	}
	r.writer = r.file
	r.plainText = opts.asText(r.format)
	if output.IsTable() && a.io.Template == nil { // a template produces the rows itself
		if err := r.openTable(); err != nil {
			r.discard()
			return nil, asLimitError(err)
		}
	}
	return r, nil
}

// openTable makes r collect the results as rows, whose columns have the declared types.
func (r *resultFile) openTable() (err error) {
	inputSchema, resultSchema := r.columns.Inputs, cmp.Or(r.columns.Results, r.display.cellSchema)
	if r.getsProducts {
		inputSchema = nil
	}
	r.zeros = records.NewZeros(r.format)
	r.schema = resultSchema
	if r.withInputs {
		if r.withInputsTable, err = records.NewResultTable(); err != nil {
			return err
		}
		return r.withInputsTable.Declare(inputSchema, resultSchema, r.format)
	}
	if r.table, err = records.NewTable(); err != nil {
		return err
	}
	r.writer = r.table
	return r.table.Declare(resultSchema, r.format)
}

// outputOf returns the format that the name of a file stands for, or an error if the command cannot
// write that format. A template (-o) can produce any text format, but no binary one.
func (a *actions) outputOf(path string) (records.Output, error) {
	output, err := records.OutputOf(path)
	switch {
	case err != nil:
		return output, err
	case a.io.Template == nil && output.Markup != "":
		return output, fmt.Errorf("farm does not write %s files; use .jsonl, .csv, .xlsx or .parquet", output.Markup)
	case a.io.Template != nil && (output.Format == records.XLSX || output.Format == records.Parquet):
		return output, fmt.Errorf("-o produces text, and not the format %s; remove -o, or use .txt", output.Format)
	}
	return output, nil
}

// countEmpty counts the empty and the filled results. If all results are {}, their struct probably
// has only unexported fields, and commit warns of that.
func (r *resultFile) countEmpty(value json.RawMessage) {
	switch string(value) {
	case "{}":
		r.emptyResults++
	case "null", `""`: // these say nothing about the fields
	default:
		r.filledResults++
	}
}

// commit completes the file with the results of a job, and then replaces the old file with it.
func (r *resultFile) commit(jobID string) error {
	if r.emptyResults > 0 && r.filledResults == 0 {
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
		return fmt.Errorf("write %s: %w; \"farm job results --out FILE %s\" writes the results again", r.out, asLimitError(err), jobID)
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

// tellRenamed lists the columns of the results that were renamed, because other columns of the
// table have their names.
func (r *resultFile) tellRenamed() {
	if r.withInputsTable == nil || len(r.withInputsTable.Renamed) == 0 {
		return
	}
	var list []string
	for _, c := range r.withInputsTable.Renamed {
		list = append(list, fmt.Sprintf("%q is in the column %q", c.From, c.To))
	}
	r.io.Message("%s: other columns have the names of results, so the result %s", r.out, strings.Join(list, ", "))
}

// writeTable writes the table, if there is one. The notes tell the user about values that it
// changed.
func (r *resultFile) writeTable() (notes []string, err error) {
	if r.withInputsTable != nil {
		if r.table, err = r.withInputsTable.Table(); err != nil {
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
	if r.withInputsTable != nil {
		_ = r.withInputsTable.Close()
	}
	if r.file != nil {
		r.file.Discard()
	}
}

// asLimitError wraps an error about the limit of a file format, so that the command ends with the
// exit code for limits. It returns other errors unchanged.
func asLimitError(err error) error {
	if errors.Is(err, records.ErrLimit) {
		return formatLimitError{err}
	}
	return err
}

// formatLimitError is a records.ErrLimit that also counts as tasks.ErrLimit.
type formatLimitError struct{ error }

func (e formatLimitError) Unwrap() []error { return []error{e.error, tasks.ErrLimit} }
