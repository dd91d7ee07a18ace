// Package tables groups the code that turns data files into JSON records, and results into data
// files. It has no code itself, and none of its packages connects to a farm. Package datafile
// opens the files that a user names.
//
//   - records reads and writes the text formats, and converts each record to a Go type.
//   - tablefile adds Excel workbooks and Parquet files, and writes a file in the format that its
//     name promises.
//   - codecs adds zstd, and encodings other than Unicode.
//   - glob finds the files that match a pattern.
//   - grid makes records from all combinations of some values.
//   - scan splits text into lines, rows and JSON values, for package records.
//   - npy reads and writes the arrays of NumPy.
//
// To tell whether 2/4/2012 begins with the day or the month, a reader looks at the next 16 MiB of a
// table or JSON file, or at the first 64 KiB of lines of text. The reader of Parquet holds one page
// of each column in memory. It decodes only the columns that the work needs, unless farm wrote the
// file from results of which some are null or not objects.
package tables
