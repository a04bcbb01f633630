// Package recordtext presents a record to people and to scripts: what it means, its fields, and its
// history. It only formats, and takes the present time as an argument.
package recordtext
