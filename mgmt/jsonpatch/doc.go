// Package jsonpatch computes the difference between two JSON texts as a JSON Patch
// (RFC 6902) with the operations add, remove and replace. The management API uses it to
// send live updates.
//
// The texts are not decoded. Equal parts are skipped by comparing bytes, and only
// objects and arrays that differ are examined further.
package jsonpatch
