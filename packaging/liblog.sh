# The logging functions that the scripts of Bitnami's chart expect at /opt/bitnami/scripts/liblog.sh.
log() { printf '%s\n' "$*" >&2; }
info() { log "INFO $*"; }
warn() { log "WARN $*"; }
error() { log "ERROR $*"; }
debug() { [ "${BITNAMI_DEBUG:-false}" != true ] || log "DEBUG $*"; }
