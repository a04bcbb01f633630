// Package buckets keeps backups in S3, Azure Blob Storage and Google Cloud Storage.
//
// The objects of PREFIX lie below PREFIX.backups/. PREFIX may be the name of a record, and a store
// on a file system cannot have an object and a folder of one name.
//
// Nothing is buffered, so no request can be repeated.
package buckets
