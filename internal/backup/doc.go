// Package backup keeps data outside the data directory. [Shipper] uploads the log and bases to a bucket, and
// [Offloader] moves old messages there. [ArchiveWriter] and [ReadArchive] have the format of a backup file.
//
// Package timeline has the layout of the bucket, package restore makes a directory from it, and package fsck checks
// and repairs a directory.
//
// # Design
//
//   - The bucket decides between writers. A log object or a manifest is created under a key that follows from the
//     previous one. No lease or lock is needed, so a paused leader or a copy of the directory cannot mix two
//     histories.
//   - The leader writes objects, and the log describes them. Members have different segment files, so uploading those
//     would store everything three times. A member frees its copy of offloaded messages with the code for expired
//     ones, which looks at Partition.LocalStart.
//   - An object is deleted because the state says so, and never because of a listing. It is named in the log before
//     its upload, and is deleted only after every base that may refer to it.
//
// # Where to start
//
//   - How the log reaches the bucket, and two writers are told apart: Shipper.ship in shiplog.go, and
//     Shipper.continueAfter in shipposition.go.
//   - How messages move to the bucket, and their objects are deleted: Offloader.survey in offloadsurvey.go chooses
//     them, Offloader.makeObject in offloadupload.go has the order of the steps, and Offloader.cleanUp in
//     offloadcleanup.go deletes.
//   - How copies of a broker share objects: Lineage.Mark in shiplineage.go.
//   - How a backup is found to lack objects: Shipper.check in shipcheck.go.
package backup
