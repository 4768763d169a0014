# Actions are pinned by commit, because a tag can be moved. Dependabot proposes their updates.
version: 2
updates:
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule: { interval: monthly }
    groups:
      actions: { patterns: ["*"] }
