// Package pki loads certificates, keys, CAs and revocation lists, and checks peers against them. Listeners,
// links, login backends, the cluster and the commands all use it, so a file means the same everywhere:
//
//   - A peer's chain is followed up to a root. A CA in the file of CAs is a root only if that file does not also
//     have its issuer, so depth, expiry and revocation apply to issuing CAs too.
//   - The node's own chain is completed from the file of CAs, for peers that know only the root.
//   - A key may have a password, in either PEM format.
//
// [Load] reads the files once. A [Source] reads them again when they change, and revocation lists are always
// current.
package pki
