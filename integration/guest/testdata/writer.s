# A guest that is only a boot sector, because it runs under two layers of emulation.
#
# It fills sector N of its disk with the 16-bit number N, for N = 1, 2 and so on, and reads each back.
# After a boot, it first verifies the existing sectors. Each line on the serial port is a letter and N:
# R (it resumes at N), W (N is written) or E (N has failed, and the guest has halted).
	.code16
	.set	buffer, 0x8000

start:	xor	%ax, %ax
	mov	%ax, %ds
	mov	%ax, %es
	mov	%ax, %ss
	mov	$0x7c00, %sp
	xor	%bp, %bp		# N
	cld
	sti

scan:	inc	%bp
	call	read
	cmpw	$0, buffer
	je	resume
	call	verify
	jmp	scan

resume:	mov	$'R', %al
	call	report
next:	mov	%bp, %ax
	call	fill
	mov	$0x4300, %ax
	call	disk
	call	read
	call	verify
	mov	$'W', %al
	call	report
	mov	$18, %cx		# timer ticks: one second
pause:	hlt
	loop	pause
	inc	%bp
	jmp	next

fill:	mov	$buffer, %di
	mov	$256, %cx
	rep stosw
	ret

read:	mov	$0xffff, %ax
	call	fill
	mov	$0x4200, %ax
disk:	mov	%bp, sector
	mov	$packet, %si
	mov	$0x80, %dl
	int	$0x13
	jc	fail
	ret

verify:	mov	%bp, %ax
	mov	$buffer, %di
	mov	$256, %cx
	repe scasw
	jne	fail
	ret

fail:	mov	$'E', %al
	call	report
	cli
	hlt

report:	mov	$0x3f8, %dx
	out	%al, %dx
	mov	$4, %cx
digit:	rol	$4, %bp
	mov	%bp, %ax
	and	$15, %al
	cmp	$10, %al
	jb	print
	add	$'a' - '9' - 1, %al
print:	add	$'0', %al
	out	%al, %dx
	loop	digit
	mov	$'\n', %al
	out	%al, %dx
	ret

packet:	.word	16, 1, buffer, 0	# of the BIOS: its size, one sector, the address
sector:	.quad	0

	.org	510
	.word	0xaa55
