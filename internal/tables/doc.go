// Package tables groups the code that turns data files into JSON records, and results into data
// files. It has no code itself, and none of its packages connects to a farm. Package front/datafile
// opens the files that a user names.
//
//   - records reads and writes the text formats, and converts each record to a Go type.
//   - tablefile adds Excel workbooks and Parquet files, and writes a file in the format that its
//     name promises.
//   - codecs adds zstd, and encodings other than Unicode.
//   - glob finds the files that match a pattern.
//   - grid makes records from all combinations of some values.
//
// The order of day and month is sought in the next 16 MiB of a table or JSON file, and in the first
// 64 KiB of lines of text. The reader of Parquet holds one page of each column in memory. It
// decodes all columns of a file that farm wrote from results of which some are null or no objects.
package tables
