# CONTRIBUTING.md, "Publishing a version", describes the one-time setup.
name: Publish

on:
  push:
    tags: ['v*']

permissions:
  contents: read
  id-token: write # for npm trusted publishing and provenance

jobs:
  npm:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Check that the tag matches package.json
        run: test "$GITHUB_REF_NAME" = "v$(node --print 'require("./package.json").version')"
      - run: npm ci
      - run: npm run check
      - run: npm test -- test/ --without-etcd
      # npm rejects the provenance unless this field names the repository that runs the workflow.
      - name: Set the repository field
        run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm publish --provenance --access public
