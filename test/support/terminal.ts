/**
 * Returns NODE_OPTIONS with which the package takes a pipe for a terminal. The program keeps the stream of Node.js
 * only for a descriptor that is no pipe.
 */
export const onTerminal = (output: 'stdout' | 'stderr', rows?: number): string =>
  `--import=data:text/javascript,import/**/fs/**/from'node:fs';import{syncBuiltinESMExports}from'node:module';` +
  `const{fstatSync}=fs,own=process.${output}.fd;` +
  `fs.fstatSync=(fd,...rest)=>Object.assign(fstatSync(fd,...rest),fd===own&&{isFIFO:()=>false,isSocket:()=>false});` +
  `syncBuiltinESMExports();Object.assign(process.${output},{isTTY:true,rows:${rows}})`
