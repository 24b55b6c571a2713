import DefaultTheme from 'vitepress/theme';
import { h } from 'vue';
import HomeExample from '../../home-example.md';
import './style.css';

export default {
  extends: DefaultTheme,
  Layout: () =>
    h(DefaultTheme.Layout, null, { 'home-hero-image': () => h(HomeExample, { class: 'vp-doc' }) }),
};
