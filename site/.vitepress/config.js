import { renderMermaidSVG } from 'beautiful-mermaid';
import { slug } from 'github-slugger';
import { defineConfig } from 'vitepress';
import { read, readSections, repositoryUrl, routeOf, siteUrl } from '../contents.js';

const sections = readSections();
const linkOf = ({ file }) => `/${routeOf(file).replace(/(index)?\.md$/, '')}`;

function sidebarItem(item, index) {
  if (item.file) return { text: item.text, link: linkOf(item) };
  return {
    text: item.text,
    collapsed: !sections.includes(item) || index > 2,
    items: item.items.map(sidebarItem),
  };
}

/** Renders diagrams at build time, in the colors of the current theme. */
function mermaid(markdown) {
  const fence = markdown.renderer.rules.fence;
  markdown.renderer.rules.fence = (tokens, index, ...rest) => {
    const { info, content } = tokens[index];
    if (info.trim() !== 'mermaid') return fence(tokens, index, ...rest);
    const svg = renderMermaidSVG(content, {
      bg: 'var(--vp-c-bg)',
      fg: 'var(--vp-c-text-1)',
      muted: 'var(--vp-c-text-2)',
      line: 'var(--vp-c-text-3)',
      transparent: true,
      padding: 8,
    });
    // Vue drops <style> from templates, so the SVG is bound as a string. Its web font import would call a third party.
    const html = JSON.stringify(svg.replace(/@import url\(.*?\);/g, ''));
    return `<div class="diagram" v-html="${markdown.utils.escapeHtml(html)}"></div>`;
  };
}

/** Ranks the guides and the benchmarks above pages that mention the same terms in passing. Runs in the browser, so it uses no imports. */
function boostDocument(id) {
  if (/\/(api|internals)\/|\/(CHANGELOG|CONTRIBUTING|contents)\.html/.test(id)) return 0.2;
  return /\/guide\/|\/performance\.html/.test(id) ? 1.5 : 1;
}

export default defineConfig({
  title: 'Conclave',
  description: JSON.parse(read('package.json')).description,
  base: new URL(siteUrl, 'http://localhost').pathname,
  srcDir: 'pages',
  srcExclude: ['public/**'],
  outDir: 'dist',
  metaChunk: true,
  markdown: {
    anchor: { slugify: slug }, // the same anchors as on GitHub
    attrs: { disable: true }, // `{ ... }` is text, as on GitHub
    config: mermaid,
  },
  vite: { build: { chunkSizeWarningLimit: 3_000 } }, // the search index
  themeConfig: {
    // More entries would overflow on a tablet. The sidebar lists every section.
    nav: [
      { text: 'Tutorial', link: '/getting-started/tutorial' },
      { text: 'Guides', link: '/guide/locks', activeMatch: '^/(guide|recipes)/' },
      { text: 'Operations', link: '/operations/etcd-setup', activeMatch: '^/operations/' },
      { text: 'API', link: '/api/', activeMatch: '^/api/' },
    ],
    sidebar: {
      '/api/': JSON.parse(read('site/pages/api/typedoc-sidebar.json')),
      '/': sections.map(sidebarItem),
    },
    outline: [2, 3],
    socialLinks: repositoryUrl ? [{ icon: 'github', link: repositoryUrl }] : [],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          searchOptions: {
            combineWith: 'AND',
            fuzzy: 0.1,
            boost: { title: 6, titles: 2, text: 1 },
            boostDocument,
          },
        },
      },
    },
  },
});
