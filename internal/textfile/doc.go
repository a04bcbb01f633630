// Package textfile reads the small text files that people write for twok, however an editor or a
// shell saved them.
//
//	text, err := textfile.Read("ca.pem")
//	token, err := textfile.Secret("token")
//
// A file may be UTF-8 or, with a byte order mark, UTF-16. Its lines may end in LF, CRLF or CR.
// Server and client read a secret by the same functions, so the same file means the same to both.
// No error shows what a file holds. No file is read beyond [Limit].
//
// [Replace] is how twok itself writes such a file.
package textfile
