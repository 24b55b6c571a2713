import { pageFiles } from '#page-files';
import { commonHeaders, HttpError, textResponse } from './responses.js';

/**
 * Serves the page, its script and its style sheet. None of them contains data from etcd.
 *
 * @param name the last segment of the path
 * @throws HttpError
 */
export function pageResponse(name: string): Response {
  if (name === '') return textResponse(pageFiles['index.html'], 'text/html; charset=utf-8');
  if (name === 'app.js') return textResponse(pageFiles[name], 'text/javascript; charset=utf-8');
  if (name === 'style.css') return textResponse(pageFiles[name], 'text/css; charset=utf-8');
  if (name === 'index.html') return pageResponse('');
  if (name.includes('.')) throw new HttpError(404, 'File not found.');
  // This is the mount path. The page uses relative URLs, which require a trailing slash.
  return new Response(null, { status: 307, headers: { ...commonHeaders, location: `./${name}/` } });
}
