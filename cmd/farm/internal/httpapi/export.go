package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"

	"farm/cmd/farm/internal/view"
	"farm/internal/base/memory"
	"farm/internal/work/group"
	"farm/internal/work/names"
	"farm/tasks"
	"farm/tasks/export"
)

// MaxExportBytes limits the stored values in a table or array, and also its rows. They wait in
// temporary files of the node.
const MaxExportBytes = 2 << 30

// exportTypes has the media types of the files of sendExport, by their last extension.
var exportTypes = map[string]string{
	".parquet": "application/vnd.apache.parquet",
	".xlsx":    "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
	".csv":     "text/csv; charset=utf-8",
	".tsv":     "text/tab-separated-values; charset=utf-8",
	".json":    "application/json",
	".jsonl":   "application/jsonl",
	".npy":     "application/x-npy",
	".gz":      "application/gzip",
	".zst":     "application/zstd",
}

// sendExport answers with the file that "farm get --out" or "farm gather --out" writes. The URL
// ends like the name of a file, because pandas and DuckDB choose the format and the compression by
// it.
//
// Each request reads the namespaces at its own moment, so parts of two answers would not fit
// together. The route therefore ignores ranges, and HEAD states no length, after which DuckDB
// fetches the whole file once. Each answer has a new ETag: DuckDB ignores Cache-Control, and would
// take the bytes of an earlier query from its cache, even for a file of another length.
//
// The answer begins only when the file is complete. So a failure gets an error status, and the
// client notices a broken transfer by its Content-Length.
func sendExport(c *call) error {
	ctx, cancel := context.WithTimeout(c.r.Context(), MaxWait)
	defer cancel()
	release, err := c.budgets.downloads.take(ctx, c.token, 1)
	if err != nil {
		return err
	}
	defer release()
	file := c.r.PathValue("file")
	selected, request, err := c.exportRequest(ctx, file)
	if err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", cmp.Or(exportTypes[strings.ToLower(path.Ext(file))], "application/octet-stream"))
	c.w.Header().Set("Accept-Ranges", "none")
	c.w.Header().Set("ETag", strconv.Quote(rand.Text()))
	if c.r.Method == http.MethodHead {
		renewWriteDeadline(c.w)
		return request.Check(file)
	}
	// Warn if the namespaces have an unfinished step, loop or message.
	warning, err := view.MessageWarning(ctx, selected, "farm exec")
	if err != nil {
		return err
	}
	// With this context, the client reserves memory before it reads each large value.
	content, notes, err := request.Open(memory.ForResults(ctx, c.reserveLargestValue()), file)
	if err != nil {
		return err
	}
	defer content.Close()
	c.dropResult() // the file is complete, so give the reserved memory back
	info, err := content.Stat()
	if err != nil {
		return err
	}
	if warning != "" {
		notes = append(notes, warning)
	}
	for _, note := range notes {
		c.w.Header().Add("Farm-Note", note)
	}
	c.w.Header().Set("Content-Length", strconv.FormatInt(info.Size(), 10))
	renewWriteDeadline(c.w)
	_, _ = io.Copy(pacedAnswer{c.w}, content) // the client notices a short answer by its length
	return nil
}

// exportRequest returns the group and the content that the path and the query ask for. The name of
// the file lists the variables.
func (c *call) exportRequest(ctx context.Context, file string) (*tasks.View, *export.Request, error) {
	command, selection := c.r.PathValue("command"), c.r.PathValue("selection")
	list, extension, _ := strings.Cut(file, ".")
	variables := strings.Split(list, ",")
	pages, err := strconv.ParseBool(cmp.Or(c.query.Get("pages"), "false"))
	switch {
	case command != "get" && command != "gather":
		return nil, nil, refuse(http.StatusNotFound, "export must be followed by get or gather, not %s", names.Quote(command))
	case extension == "":
		return nil, nil, badRequest("the path must end with the variables and a format, such as Money,Owner.parquet")
	case command == "gather" && len(variables) > 1:
		return nil, nil, badRequest("gather takes one variable, and get several")
	case err != nil:
		return nil, nil, badRequest("pages is %s, but must be true or false", names.Quote(c.query.Get("pages")))
	}
	// A range such as c{0..999999} also selects names that do not exist, so a short path could fill
	// the memory of the node.
	if _, err := group.Expand(selection); errors.As(err, new(*group.LimitError)) {
		return nil, nil, fmt.Errorf("%w: %w; a pattern with %%2A can select more", tasks.ErrLimit, err)
	}
	selected, err := c.farm.Select(ctx, selection)
	if err != nil {
		return nil, nil, err
	}
	request := export.Get(selected, variables...)
	if command == "gather" {
		request = export.Gather(selected, variables[0])
	}
	// RawCSV omits the apostrophe that protects a spreadsheet from formulas, because programs read
	// the answer and would take it for a part of the text.
	request.Options = export.Options{Pages: pages, RawCSV: true, Single: !tasks.IsSelection(selection), MaxBytes: MaxExportBytes}
	return selected, request, nil
}

// reserveLargestValue returns a reserveValue that keeps the memory for the largest value so far. It
// is safe for concurrent use.
func (c *call) reserveLargestValue() func(size int64) error {
	var mutex sync.Mutex
	var largest int64
	return func(size int64) error {
		mutex.Lock()
		defer mutex.Unlock()
		if size <= largest {
			return nil
		}
		largest = size
		return c.reserveValue(size)
	}
}
