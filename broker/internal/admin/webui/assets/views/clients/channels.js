/** @import { View } from '../../lib/page.js' */
import { heading } from '../../ui/layout.js';
import { scopeNote } from './cells.js';
import { allChannels } from './channel-list.js';

/** @type {View} */
export default function channelsView(page) {
  return [heading('Channels', { subtitle: scopeNote(page) }), allChannels(page)];
}
