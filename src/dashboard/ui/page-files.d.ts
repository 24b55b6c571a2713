/**
 * The files that a browser loads, by name. scripts/build-page.js generates `#page-files` from `page/`. It is a
 * module instead of files on disk, so that it is included in the bundle of a service that mounts the dashboard.
 */
export declare const pageFiles: Readonly<Record<'index.html' | 'app.js' | 'style.css', string>>;
