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

// dateOf returns the date of a day's number.
func dateOf(day int, from1904 bool) time.Time {
	if from1904 {
		return time.Date(1904, time.January, 1+day, 0, 0, 0, 0, time.UTC)
	}
	if day > 0 && day < 60 { // day 60 is the 29th of February 1900, which exists only in spreadsheets
		day++
	}
	return time.Date(1899, time.December, 30+day, 0, 0, 0, 0, time.UTC)
}
