// Package record has the commands, records and limits of the scheduler, and their encodings.
package record
