// Package receipts keeps the receipts by which a script can start again.
package receipts
