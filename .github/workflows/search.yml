# Runs fresh seeds of the simulation. test/README.md, "A failing seed", describes what to do with a failure.
name: Search

on:
  schedule:
    - cron: '17 2 * * *' # GitHub delays or drops runs that are scheduled on the hour
  workflow_dispatch:
    inputs:
      minutes:
        description: Duration in minutes, at most 340
        type: number
        default: 60

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-latest
    timeout-minutes: 355
    defaults:
      run:
        shell: bash # sets pipefail, so that `tee` does not hide a failure
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26 # replay a seed on the same version
      - run: npm ci
      - run: npm run search -- --minutes "$MINUTES" | tee search.log
        env:
          MINUTES: ${{ inputs.minutes || 60 }}
      - name: Write the job summary
        if: ${{ !cancelled() }}
        run: sed -n '/^== summary/,$s/^/    /p' search.log >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: search
          path: test-results/search
