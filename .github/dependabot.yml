version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule:
      interval: weekly
    commit-message:
      prefix: deps
    groups:
      modules:
        patterns: ["*"]
        # These two get proposals of their own, because the assumptions in internal/cluster/doc.go must be checked for each.
        exclude-patterns: [github.com/hashicorp/raft, github.com/hashicorp/memberlist]
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/toolchains]
    schedule:
      interval: monthly
    commit-message:
      prefix: ci
    groups:
      actions:
        patterns: ["*"]
  - package-ecosystem: docker
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: packaging
