// Package backup keeps data outside the data directory. [Shipper] uploads the log and bases to a bucket, and
// [Offloader] moves old messages there. [ArchiveWriter] and [ReadArchive] have the format of a backup file.
//
// Package timeline has the layout of the bucket, package restore makes a directory from it, and package fsck checks
// and repairs a directory.
package backup
