/** Whether `npm run verify -- full-size` is running. List a file that reads this under `scaled` in vitest.config.ts. */
export const isFullSize: boolean = process.env['TEST_SIZE'] === 'full';
