/** Saves messages in a file that amqpd publish --json reads. */

/** @param {string} queue names the file @param {BlobPart[]} lines messages in the exact form */
export function saveMessages(queue, lines) {
  const url = URL.createObjectURL(new Blob(lines, { type: 'application/jsonl' }));
  Object.assign(document.createElement('a'), { href: url, download: `${queue}.jsonl` }).click();
  setTimeout(() => URL.revokeObjectURL(url), 10000);
}
