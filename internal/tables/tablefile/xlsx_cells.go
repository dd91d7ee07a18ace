package tablefile

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"farm/internal/tables/records"
)

// columnLetters returns the name of a column, from 1: A to Z, then AA, AB and so on.
func columnLetters(column int) (letters string) {
	for ; column > 0; column = (column - 1) / 26 {
		letters = string(rune('A'+(column-1)%26)) + letters
	}
	return letters
}

// positionOf returns the column and the row, from 1, of a cell's name such as B7 or $B$7.
func positionOf(name string) (column, row int, err error) {
	rest := strings.TrimPrefix(name, "$")
	for ; rest != "" && column <= records.MaxColumns; rest = rest[1:] {
		letter := rest[0] &^ ('a' - 'A') // in upper case
		if letter < 'A' || letter > 'Z' {
			break
		}
		column = 26*column + int(letter-'A') + 1
	}
	n, err := strconv.ParseUint(strings.TrimPrefix(rest, "$"), 10, 32)
	if err != nil || n == 0 || n > lastRow || column == 0 || column > records.MaxColumns {
		return 0, 0, fmt.Errorf("%.20q is not the name of a cell", name)
	}
	return column, int(n), nil
}

// dateOf returns the date for the number of a day in a spreadsheet. Day 1 is 1 January 1900, unless
// the workbook counts from 1904, where day 0 is 1 January.
func dateOf(day int, from1904 bool) time.Time {
	if from1904 {
		return time.Date(1904, time.January, 1+day, 0, 0, 0, 0, time.UTC)
	}
	// Spreadsheets count a 29 February 1900, which never was. So only the days after it count from
	// 30 December 1899, and the earlier ones from a day later.
	const falseLeapDay = 60
	if day > 0 && day < falseLeapDay {
		day++
	}
	return time.Date(1899, time.December, 30+day, 0, 0, 0, 0, time.UTC)
}
